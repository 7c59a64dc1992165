use super::*;

/// Two servers: what repeats per server shows, and the text stays short.
fn site(replicas: u8) -> Site {
    let ports: Vec<u16> = (4_001..)
        .take(usize::from(replicas) * PORTS_PER_SERVER)
        .collect();
    Site {
        directory: PathBuf::from("/runs/7"),
        places: local_places(&ports),
    }
}

fn found(name: &str) -> Found {
    Found {
        program: PathBuf::from("/usr/bin").join(name),
        version: Version::new(3, 4, 5),
    }
}

/// As a person reads it: the command line of each process, then its files.
fn show(members: &[Member]) -> String {
    let mut text = String::new();
    for Member { server, files, .. } in members {
        text += &format!(
            "{} {}\n",
            server.program.display(),
            server.arguments.join(" ")
        );
        for (path, content) in files {
            text += &format!("--- {}\n{content}", path.display());
        }
    }
    text
}

#[test]
fn an_etcd_server_knows_all_and_listens_on_loopback() {
    let cluster = etcd::plan(System::Etcd, &found("etcd"), &site(2));
    let second = cluster.members[1].server.arguments.join("\n");
    assert_eq!(
        second,
        "--name=server-2\n--data-dir=/runs/7/2/data\n\
         --listen-client-urls=http://127.0.0.1:4004\n--advertise-client-urls=http://127.0.0.1:4004\n\
         --listen-peer-urls=http://127.0.0.1:4005\n--initial-advertise-peer-urls=http://127.0.0.1:4005\n\
         --initial-cluster=server-1=http://127.0.0.1:4002,server-2=http://127.0.0.1:4005\n\
         --initial-cluster-state=new\n--initial-cluster-token=synod-compare\n\
         --quota-backend-bytes=8589934592\n--logger=zap\n--log-level=warn"
    );
    assert_eq!(cluster.addresses(), "127.0.0.1:4001,127.0.0.1:4004");
    assert!(cluster.members[1].files.is_empty());
}

#[test]
fn a_zookeeper_server_is_java_itself_with_its_files() {
    let jar = zookeeper::Jar::test("/usr/share/java/zookeeper.jar");
    let cluster = zookeeper::plan(&jar, &site(2));
    assert_eq!(
        show(&cluster.members[..1]),
        "/usr/bin/java -Xmx1000m -cp /usr/share/java/zookeeper.jar \
         org.apache.zookeeper.server.quorum.QuorumPeerMain /runs/7/1/zoo.cfg\n\
         --- /runs/7/1/data/myid\n1\n\
         --- /runs/7/1/zoo.cfg\n\
         tickTime=2000\ninitLimit=10\nsyncLimit=5\ndataDir=/runs/7/1/data\n\
         clientPortAddress=127.0.0.1\nclientPort=4001\nmaxClientCnxns=0\n\
         admin.enableServer=false\n4lw.commands.whitelist=srvr\n\
         server.1=127.0.0.1:4002:4003\nserver.2=127.0.0.1:4005:4006\n"
    );
}

#[test]
fn nats_syncs_always_only_where_it_says_so() {
    let durable = nats::plan(System::Nats, &found("nats-server"), &site(2));
    let expected = "/usr/bin/nats-server --config /runs/7/1/nats.conf\n\
         --- /runs/7/1/nats.conf\n\
         server_name: server-1\nlisten: \"127.0.0.1:4001\"\n\
         jetstream {\n  store_dir: \"/runs/7/1/data\"\n  max_file_store: 16GB\n  sync_interval: always\n}\n\
         cluster {\n  name: synod-compare\n  listen: \"127.0.0.1:4002\"\n  \
         routes: [\"nats://127.0.0.1:4002\", \"nats://127.0.0.1:4005\"]\n}\n";
    assert_eq!(show(&durable.members[..1]), expected);
    let default = nats::plan(System::NatsDefault, &found("nats-server"), &site(2));
    assert_eq!(
        show(&default.members),
        show(&durable.members).replace("  sync_interval: always\n", "")
    );
    let [durable, default] = [durable, default].map(|cluster| cluster.recipe(String::new()));
    assert!(durable.durable && !default.durable);
    assert!(default.equality[0].value.starts_with("not durable"));
}

#[test]
fn redis_is_one_server_that_syncs_always() {
    let cluster = redis::plan(&found("redis-server"), &site(3));
    assert_eq!(
        show(&cluster.members),
        "/usr/bin/redis-server --bind 127.0.0.1 --port 4001 --protected-mode no --dir /runs/7/1/data --save  \
         --appendonly yes --appendfsync always\n"
    );
}

#[test]
fn only_the_variants_of_etcd_leave_its_defaults() {
    let flags = |system| show(&etcd::plan(system, &found("etcd"), &site(1)).members);
    let usual = flags(System::Etcd);
    let more = |system| flags(system).replace(usual.trim_end(), "");
    assert_eq!(
        more(System::EtcdTuned),
        " --heartbeat-interval=25 --election-timeout=250\n"
    );
    assert_eq!(more(System::EtcdBatched), " --max-txn-ops=256\n");
}

#[test]
fn a_server_without_others_gets_no_cluster() {
    let nats = nats::plan(System::Nats, &found("nats-server"), &site(1));
    assert!(!show(&nats.members).contains("cluster"));
    let jar = zookeeper::Jar::test("/opt/zookeeper/lib/zookeeper.jar");
    let zookeeper = zookeeper::plan(&jar, &site(1));
    assert!(!show(&zookeeper.members).contains("server.1="));
    let server = &zookeeper.members[0].server;
    assert_eq!(server.arguments[2], "/opt/zookeeper/lib/*");
}

#[test]
fn every_system_says_each_condition_once() {
    let conditions = [
        etcd::EQUALITY,
        zookeeper::EQUALITY,
        nats::EQUALITY,
        nats::EQUALITY_DEFAULT,
        redis::EQUALITY,
    ];
    for equality in conditions {
        let whats: Vec<&str> = equality.iter().map(|condition| condition.0).collect();
        assert_eq!(
            whats,
            [DURABILITY, TRANSPORT, CLIENT_PATH, BATCHING, STATE_MACHINE]
        );
    }
}

#[test]
fn taken_ports_are_distinct_and_a_busy_one_is_named() {
    let ports = take_ports(PortsFrom::Auto, 9).expect("free ports");
    let distinct: std::collections::BTreeSet<u16> = ports.iter().copied().collect();
    assert_eq!(distinct.len(), 9 * PORTS_PER_SERVER);
    let busy = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).expect("a free port");
    let port = busy.local_addr().expect("bound").port();
    let first = std::num::NonZeroU16::new(port).expect("not zero");
    let error = take_ports(PortsFrom::First(first), 1).unwrap_err();
    assert!(error.to_string().contains(&port.to_string()), "{error}");
}

#[test]
fn a_server_of_several_machines_listens_where_it_was_told() {
    let free = std::num::NonZeroU16::new(take_ports(PortsFrom::Auto, 1).expect("free")[0]);
    let first = free.expect("not zero").get();
    let addresses = [
        SocketAddr::from(([10, 9, 8, 7], 7_400)),
        SocketAddr::from((Ipv4Addr::LOCALHOST, first)),
    ];
    let places = match given_places(&addresses, 2) {
        Ok(places) => places,
        // The ports behind a free one may be somebody else's.
        Err(error) => {
            assert!(error.to_string().contains("in use"), "{error}");
            return;
        }
    };
    let site = Site {
        directory: PathBuf::from("/runs/7"),
        places,
    };
    let cluster = etcd::plan(System::Etcd, &found("etcd"), &site);
    let addresses = format!("10.9.8.7:7400,127.0.0.1:{first}");
    assert_eq!(cluster.addresses(), addresses);
    let second = cluster.members[1].server.arguments.join("\n");
    let peer = first + 1;
    assert!(second.contains(&format!("--listen-client-urls=http://127.0.0.1:{first}\n")));
    assert!(second.contains(&format!(
        "--initial-cluster=server-1=http://10.9.8.7:7401,server-2=http://127.0.0.1:{peer}\n"
    )));
}

#[test]
fn places_without_room_or_without_the_server_are_refused() {
    let last = SocketAddr::from((Ipv4Addr::LOCALHOST, 65_534));
    let error = given_places(&[last], 1).unwrap_err();
    assert!(error.to_string().contains("the two behind"), "{error}");
    let error = given_places(&[last], 2).unwrap_err();
    assert!(error.to_string().contains("server 2 of 1"), "{error}");
    let busy = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).expect("a free port");
    let busy = busy.local_addr().expect("bound");
    let error = given_places(&[busy], 1).unwrap_err();
    assert!(error.to_string().contains(&busy.to_string()), "{error}");
}
