"""A cluster on this machine that is started as an operator would, and not by `synod run`."""

import pathlib
import re
import select
import socket
import subprocess

REPLICAS = 3
READY_S = 60


def free_ports(count):
    sockets = [socket.socket() for _ in range(count)]
    for each in sockets:
        each.bind(("127.0.0.1", 0))
    ports = [each.getsockname()[1] for each in sockets]
    for each in sockets:
        each.close()
    return ports


def configure(synod, folder, ports, host=lambda number: "127.0.0.1"):
    """The files of a cluster, as docs/operate.md has them. Ports beyond the first REPLICAS are for replicas that are added later."""
    made = subprocess.run([synod, "certs", "--out", folder / "certs", "--replicas", str(len(ports))], capture_output=True, text=True, check=True)
    cluster = re.search(r'"([0-9a-f]+)"', made.stdout).group(1)
    addresses = [f'{number} = "{host(number)}:{port}"\n' for number, port in enumerate(ports, 1)]

    def certificates(name):
        return f'[certificates]\nca = "certs/ca.pem"\ncert = "certs/{name}.pem"\nkey = "certs/{name}.key"\n'

    for number, port in enumerate(ports, 1):
        head = f'cluster = "{cluster}"\nreplica = {number}\nlisten = "{host(number)}:{port}"\ndata = "data-{number}"\nstate_machine = "kv"\n'
        peers = "".join(addresses[: max(REPLICAS, number)])
        (folder / f"replica-{number}.toml").write_text(f"{head}founders = {REPLICAS}\n[peers]\n{peers}{certificates(f'replica-{number}')}")
    (folder / "client.toml").write_text(f'cluster = "{cluster}"\n[replicas]\n{"".join(addresses[:REPLICAS])}{certificates("client")}')


def start(command, log):
    """Starts a server and waits for the line that says that it is ready."""
    process = subprocess.Popen(list(map(str, command)), stdout=subprocess.PIPE, stderr=log, text=True)
    try:
        has_spoken = select.select([process.stdout], [], [], READY_S)[0]
        if not has_spoken or not process.stdout.readline().startswith("ready"):
            raise SystemExit(f"{' '.join(map(str, command))} does not start:\n{pathlib.Path(log.name).read_text()}")
    except BaseException:
        with process:
            process.kill()
        raise
    return process
