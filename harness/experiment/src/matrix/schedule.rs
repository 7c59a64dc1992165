//! In which order the runs are done.

use super::{Matrix, Point};

/// One run to do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Turn {
    pub point: Point,
    /// From 0.
    pub repeat: u32,
}

/// Conditions one after the other; under each, the systems take turns (A B C, B A C, C A B, …), so that what changes
/// on the machine meanwhile meets all of them, and nobody always runs after the same neighbour. Of a single system it is the conditions that
/// are compared, so they take turns.
pub fn schedule(matrix: &Matrix) -> Vec<Turn> {
    let is_one_system = matrix.systems_under_test().len() == 1;
    let mut groups = matrix.points_by_conditions();
    if is_one_system {
        groups = vec![groups.concat()];
    }
    let mut turns = Vec::new();
    for group in groups.iter().filter(|group| !group.is_empty()) {
        for repeat in 0..matrix.repeat {
            let first = repeat as usize % group.len();
            let mut round = [&group[first..], &group[..first]].concat();
            // To rotate alone would keep the neighbours.
            if repeat % 2 == 1 {
                round[1..].reverse();
            }
            turns.extend(round.into_iter().map(|point| Turn { point, repeat }));
        }
    }
    turns
}

#[cfg(test)]
mod tests {
    use super::*;
    use synod_records::system::System;

    #[test]
    fn systems_take_turns_and_the_order_rotates() {
        let matrix = Matrix {
            systems: vec![System::Synod, System::RaftRs, System::Openraft],
            outstanding: vec![1, 64],
            repeat: 2,
            ..Matrix::default()
        };
        let folders: Vec<String> = schedule(&matrix)
            .iter()
            .map(|turn| turn.point.folder(turn.repeat))
            .collect();
        let expected: Vec<String> = ["c1", "c64"]
            .iter()
            .flat_map(|load| {
                [
                    format!("synod-quic-n3-128B-{load}-1"),
                    format!("raft-rs-quic-n3-128B-{load}-1"),
                    format!("openraft-quic-n3-128B-{load}-1"),
                    format!("raft-rs-quic-n3-128B-{load}-2"),
                    format!("synod-quic-n3-128B-{load}-2"),
                    format!("openraft-quic-n3-128B-{load}-2"),
                ]
            })
            .collect();
        assert_eq!(folders, expected);
    }

    #[test]
    fn a_server_that_has_only_one_size_does_not_part_the_others() {
        let matrix = Matrix {
            systems: vec![System::Synod, System::Etcd, System::Redis],
            replicas: vec![3, 5],
            outstanding: vec![1, 64],
            repeat: 2,
            ..Matrix::default()
        };
        let turns = schedule(&matrix);
        let of_five = turns
            .iter()
            .filter(|turn| turn.point.conditions.replicas == 5);
        let repeats: Vec<u32> = of_five.map(|turn| turn.repeat).collect();
        assert_eq!(repeats, [0, 0, 1, 1, 0, 0, 1, 1]);
    }

    #[test]
    fn of_a_single_system_the_conditions_take_turns() {
        let matrix = Matrix {
            systems: vec![System::Synod],
            replicas: vec![3, 5, 7],
            outstanding: vec![64],
            repeat: 2,
            ..Matrix::default()
        };
        let turns = schedule(&matrix);
        let sizes = turns.iter().map(|turn| turn.point.conditions.replicas);
        assert_eq!(sizes.collect::<Vec<_>>(), [3, 5, 7, 5, 3, 7]);
    }
}
