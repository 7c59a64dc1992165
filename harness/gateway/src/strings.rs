//! The commands on keys and strings, as steps of the store. How many arguments there are was checked before.

use synod_engine::machine::kv::{Condition, Lifetime, Step, UnixMs, number};

use crate::complaint::{Complaint, quote};
use crate::draft::Draft;
use crate::request::Arguments;
use crate::shape::Shape;

type Drafted = Result<Shape, Complaint>;

/// Later than this nothing ends; sums with it stay in range.
const MS_MAX: u64 = 1 << 62;
/// Redis refuses seconds that it can't turn into milliseconds.
const PAST_S_MIN: i64 = i64::MIN / 1_000;

pub fn get(arguments: Arguments<'_>, draft: &mut Draft) -> Drafted {
    draft.push(Step::Get {
        key: arguments.at(1),
    })?;
    Ok(Shape::First)
}

pub fn mget(arguments: Arguments<'_>, draft: &mut Draft) -> Drafted {
    for key in arguments.after(1).iter() {
        draft.push(Step::Get { key })?;
    }
    Ok(Shape::Values)
}

pub fn strlen(arguments: Arguments<'_>, draft: &mut Draft) -> Drafted {
    draft.push(Step::Length {
        key: arguments.at(1),
    })?;
    Ok(Shape::Number)
}

/// The whole value comes from the cluster, and the gateway cuts it.
pub fn getrange(arguments: Arguments<'_>, draft: &mut Draft) -> Drafted {
    let (from, through) = (integer(arguments.at(2))?, integer(arguments.at(3))?);
    get(arguments, draft)?;
    Ok(Shape::Part { from, through })
}

pub fn exists(arguments: Arguments<'_>, draft: &mut Draft) -> Drafted {
    for key in arguments.after(1).iter() {
        draft.push(Step::Length { key })?;
    }
    Ok(Shape::Count)
}

pub fn kind(arguments: Arguments<'_>, draft: &mut Draft) -> Drafted {
    strlen(arguments, draft)?;
    Ok(Shape::Type)
}

pub fn del(arguments: Arguments<'_>, draft: &mut Draft) -> Drafted {
    for key in arguments.after(1).iter() {
        draft.push(Step::Delete { key })?;
    }
    Ok(Shape::Count)
}

/// What follows the value in a SET.
#[derive(Default)]
struct SetOptions<'a> {
    condition: Option<Condition<'a>>,
    lifetime: Option<Lifetime>,
    returns_old: bool,
}

impl<'a> SetOptions<'a> {
    fn read(words: Arguments<'a>) -> Result<SetOptions<'a>, Complaint> {
        let mut options = SetOptions::default();
        let mut words = words.iter();
        while let Some(word) = words.next() {
            let word = word.to_ascii_uppercase();
            let condition = match &word[..] {
                b"NX" => Some(Condition::Absent),
                b"XX" => Some(Condition::Present),
                b"IFEQ" => Some(Condition::Equal(words.next().ok_or(Complaint::Syntax)?)),
                _ => None,
            };
            let is_new = match (condition, &word[..]) {
                (Some(condition), _) => options.condition.replace(condition).is_none(),
                (None, b"GET") => {
                    options.returns_old = true;
                    true
                }
                (None, b"KEEPTTL") => options.lifetime.replace(Lifetime::AsBefore).is_none(),
                (None, unit) => {
                    let lifetime = read_lifetime(unit, words.next(), "set")?;
                    options.lifetime.replace(lifetime).is_none()
                }
            };
            if !is_new {
                return Err(Complaint::Syntax);
            }
        }
        Ok(options)
    }
}

pub fn set(arguments: Arguments<'_>, draft: &mut Draft) -> Drafted {
    let (key, value) = (arguments.at(1), arguments.at(2));
    let options = SetOptions::read(arguments.after(3))?;
    if options.returns_old {
        draft.push(Step::Get { key })?;
    }
    if let Some(condition) = options.condition {
        draft.push(Step::When {
            key,
            condition,
            steps: 1,
        })?;
    }
    draft.push(Step::Put {
        key,
        value,
        lifetime: options.lifetime.unwrap_or(Lifetime::Endless),
    })?;
    Ok(match (options.returns_old, options.condition) {
        (true, _) => Shape::First,
        (false, None) => Shape::Done,
        (false, Some(_)) => Shape::DoneOrNothing,
    })
}

pub fn setnx(arguments: Arguments<'_>, draft: &mut Draft) -> Drafted {
    put_if_absent(arguments.after(1), draft)
}

pub fn msetnx(arguments: Arguments<'_>, draft: &mut Draft) -> Drafted {
    match arguments.len() % 2 {
        1 => put_if_absent(arguments.after(1), draft),
        _ => Err(Complaint::ArgumentCount("msetnx")),
    }
}

/// All of these keys and values, or none if one of the keys exists.
fn put_if_absent(pairs: Arguments<'_>, draft: &mut Draft) -> Drafted {
    let mut dependent = u32::try_from(pairs.len()).map_err(|_| Complaint::Syntax)?;
    for key in pairs.iter().step_by(2) {
        dependent -= 1;
        draft.push(Step::When {
            key,
            condition: Condition::Absent,
            steps: dependent,
        })?;
    }
    put_all(pairs, draft)?;
    Ok(Shape::Flag)
}

pub fn mset(arguments: Arguments<'_>, draft: &mut Draft) -> Drafted {
    if arguments.len().is_multiple_of(2) {
        return Err(Complaint::ArgumentCount("mset"));
    }
    put_all(arguments.after(1), draft)?;
    Ok(Shape::Done)
}

fn put_all(pairs: Arguments<'_>, draft: &mut Draft) -> Result<(), Complaint> {
    for at in (0..pairs.len()).step_by(2) {
        draft.push(Step::Put {
            key: pairs.at(at),
            value: pairs.at(at + 1),
            lifetime: Lifetime::Endless,
        })?;
    }
    Ok(())
}

pub fn setex(arguments: Arguments<'_>, draft: &mut Draft) -> Drafted {
    put_for(arguments, b"EX", "setex", draft)
}

pub fn psetex(arguments: Arguments<'_>, draft: &mut Draft) -> Drafted {
    put_for(arguments, b"PX", "psetex", draft)
}

fn put_for(
    arguments: Arguments<'_>,
    unit: &[u8],
    name: &'static str,
    draft: &mut Draft,
) -> Drafted {
    draft.push(Step::Put {
        key: arguments.at(1),
        value: arguments.at(3),
        lifetime: read_lifetime(unit, arguments.get(2), name)?,
    })?;
    Ok(Shape::Done)
}

pub fn getset(arguments: Arguments<'_>, draft: &mut Draft) -> Drafted {
    get(arguments, draft)?;
    put_all(arguments.after(1), draft)?;
    Ok(Shape::First)
}

pub fn getdel(arguments: Arguments<'_>, draft: &mut Draft) -> Drafted {
    get(arguments, draft)?;
    del(arguments, draft)?;
    Ok(Shape::First)
}

pub fn getex(arguments: Arguments<'_>, draft: &mut Draft) -> Drafted {
    let key = arguments.at(1);
    get(arguments, draft)?;
    let lifetime = match (arguments.len(), arguments.get(2)) {
        (2, _) => None,
        (3, Some(word)) if word.eq_ignore_ascii_case(b"PERSIST") => Some(Lifetime::Endless),
        (4, Some(unit)) => {
            let unit = unit.to_ascii_uppercase();
            Some(read_lifetime(&unit, arguments.get(3), "getex")?)
        }
        _ => return Err(Complaint::Syntax),
    };
    if let Some(lifetime) = lifetime {
        draft.push(Step::Expire { key, lifetime })?;
    }
    Ok(Shape::First)
}

pub fn delifeq(arguments: Arguments<'_>, draft: &mut Draft) -> Drafted {
    let key = arguments.at(1);
    draft.push(Step::When {
        key,
        condition: Condition::Equal(arguments.at(2)),
        steps: 1,
    })?;
    draft.push(Step::Delete { key })?;
    Ok(Shape::Flag)
}

pub fn incr(arguments: Arguments<'_>, draft: &mut Draft) -> Drafted {
    add(arguments, 1, draft)
}

pub fn decr(arguments: Arguments<'_>, draft: &mut Draft) -> Drafted {
    add(arguments, -1, draft)
}

pub fn incrby(arguments: Arguments<'_>, draft: &mut Draft) -> Drafted {
    add(arguments, integer(arguments.at(2))?, draft)
}

pub fn decrby(arguments: Arguments<'_>, draft: &mut Draft) -> Drafted {
    let amount = integer(arguments.at(2))?;
    let amount = amount.checked_neg().ok_or(Complaint::Decrement)?;
    add(arguments, amount, draft)
}

fn add(arguments: Arguments<'_>, amount: i64, draft: &mut Draft) -> Drafted {
    draft.push(Step::Add {
        key: arguments.at(1),
        amount,
    })?;
    Ok(Shape::Number)
}

pub fn append(arguments: Arguments<'_>, draft: &mut Draft) -> Drafted {
    draft.push(Step::Append {
        key: arguments.at(1),
        bytes: arguments.at(2),
    })?;
    Ok(Shape::Number)
}

pub fn ttl(arguments: Arguments<'_>, draft: &mut Draft) -> Drafted {
    draft.push(Step::Lifetime {
        key: arguments.at(1),
    })?;
    Ok(Shape::Seconds)
}

pub fn pttl(arguments: Arguments<'_>, draft: &mut Draft) -> Drafted {
    ttl(arguments, draft)?;
    Ok(Shape::Milliseconds)
}

pub fn persist(arguments: Arguments<'_>, draft: &mut Draft) -> Drafted {
    draft.push(Step::Expire {
        key: arguments.at(1),
        lifetime: Lifetime::Endless,
    })?;
    Ok(Shape::Flag)
}

pub fn expire(arguments: Arguments<'_>, draft: &mut Draft) -> Drafted {
    end_key(arguments, b"EX", "expire", draft)
}

pub fn pexpire(arguments: Arguments<'_>, draft: &mut Draft) -> Drafted {
    end_key(arguments, b"PX", "pexpire", draft)
}

pub fn expireat(arguments: Arguments<'_>, draft: &mut Draft) -> Drafted {
    end_key(arguments, b"EXAT", "expireat", draft)
}

pub fn pexpireat(arguments: Arguments<'_>, draft: &mut Draft) -> Drafted {
    end_key(arguments, b"PXAT", "pexpireat", draft)
}

fn end_key(
    arguments: Arguments<'_>,
    unit: &[u8],
    name: &'static str,
    draft: &mut Draft,
) -> Drafted {
    let key = arguments.at(1);
    let condition = match (arguments.get(3), arguments.len()) {
        (None, _) => None,
        (Some(option), 4) if option.eq_ignore_ascii_case(b"NX") => Some(Condition::Endless),
        (Some(option), 4) if option.eq_ignore_ascii_case(b"XX") => Some(Condition::Ending),
        (Some(option), _) => return Err(Complaint::Option(quote(option, 20))),
    };
    if let Some(condition) = condition {
        draft.push(Step::When {
            key,
            condition,
            steps: 1,
        })?;
    }
    let lifetime = match integer(arguments.at(2))? {
        ..PAST_S_MIN if unit.starts_with(b"EX") => return Err(Complaint::ExpireTime(name)),
        // In the past: the key ends now.
        ..=0 => Lifetime::Until(UnixMs(0)),
        _ => read_lifetime(unit, arguments.get(2), name)?,
    };
    draft.push(Step::Expire { key, lifetime })?;
    Ok(Shape::Flag)
}

/// `unit` is one of EX, PX, EXAT and PXAT.
fn read_lifetime(
    unit: &[u8],
    amount: Option<&[u8]>,
    name: &'static str,
) -> Result<Lifetime, Complaint> {
    let (ms_per_unit, is_time) = match unit {
        b"EX" => (1_000, false),
        b"PX" => (1, false),
        b"EXAT" => (1_000, true),
        b"PXAT" => (1, true),
        _ => return Err(Complaint::Syntax),
    };
    let amount = integer(amount.ok_or(Complaint::Syntax)?)?;
    let ms = u64::try_from(amount).ok().filter(|amount| *amount > 0);
    let ms = ms.and_then(|amount| amount.checked_mul(ms_per_unit));
    match (ms.filter(|ms| *ms < MS_MAX), is_time) {
        (None, _) => Err(Complaint::ExpireTime(name)),
        (Some(ms), false) => Ok(Lifetime::For(ms)),
        (Some(ms), true) => Ok(Lifetime::Until(UnixMs(ms))),
    }
}

pub fn integer(text: &[u8]) -> Result<i64, Complaint> {
    number(text).ok_or(Complaint::NoInteger)
}
