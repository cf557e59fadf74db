# SPDX-License-Identifier: Apache-2.0
"""Starts the servers of MooseFS and SeaweedFS, by default with one copy of the data and no fsync.

Both run in a private network namespace, so they need root and can reach no other host. Each
function yields a MountCommand.
"""

import contextlib
import http.client
import pathlib
import random
import shutil
import socket
import subprocess
import time
from collections.abc import Callable, Iterator

import network

# Takes a private directory for the mount's files. The mount point is appended to the result.
MountCommand = Callable[[pathlib.Path], list[str]]

START_TIMEOUT_S = 60
MOOSEFS_CHUNK_SERVERS_PORT = 9420
MOOSEFS_CHUNK_PORT = 9422
SEAWEEDFS_GRPC_OFFSET = 10000


def _require(programs: list[str], advice: str) -> None:
    for program in programs:
        if not shutil.which(program):
            raise FileNotFoundError(f"{program} is not in PATH; {advice}")


@contextlib.contextmanager
def _server(command: list[str], port: int, directory: pathlib.Path) -> Iterator[None]:
    """The block begins when the server listens at `port`."""
    log = directory / f"{command[0]}.log"
    with open(log, "wb") as output:
        process = subprocess.Popen(command, cwd=directory, stdout=output, stderr=output)
    try:
        deadline = time.monotonic() + START_TIMEOUT_S
        while True:
            with contextlib.suppress(OSError), socket.create_connection((network.ADDRESS, port)):
                break
            if process.poll() is not None or time.monotonic() > deadline:
                last_lines = "\n".join(log.read_text(errors="replace").splitlines()[-5:])
                raise ChildProcessError(f"{command[0]} did not start:\n{last_lines}")
            time.sleep(0.05)
        yield
    finally:
        process.kill()
        process.wait()


def _moosefs_command(program: str, directory: pathlib.Path, **settings: object) -> list[str]:
    settings.update(DATA_PATH=directory, WORKING_USER="root", WORKING_GROUP="root", NICE_LEVEL=0)
    config = directory / f"{program}.cfg"
    config.write_text("".join(f"{name} = {value}\n" for name, value in settings.items()))
    return [program, "-f", "-c", str(config)]


@contextlib.contextmanager
def moosefs(directory: pathlib.Path, attributes_s: float, entries_s: float,
            missing_s: float, copies: int = 1) -> Iterator[MountCommand]:
    """One master, and one chunk server for each copy. Several copies are written with fsync, once
    keep_moosefs_copies has been called. The times are those of the kernel's caches."""
    _require(["mfsmaster", "mfschunkserver", "mfsmount"],
             "install moosefs-master, moosefs-chunkserver and moosefs-client")
    network.isolate()
    (directory / "metadata.mfs").write_text("MFSM NEW")
    (directory / "exports").write_text("* / rw,alldirs,maproot=0\n")
    master = _moosefs_command("mfsmaster", directory, EXPORTS_FILENAME=directory / "exports")
    options = (f"mfsattrcacheto={attributes_s:g},mfsentrycacheto={entries_s:g},"
               f"mfsdirentrycacheto={entries_s:g},mfsnegentrycacheto={missing_s:g},mfsnice=0")
    with contextlib.ExitStack() as servers:
        servers.enter_context(_server(master, MOOSEFS_CHUNK_SERVERS_PORT, directory))
        for port in range(MOOSEFS_CHUNK_PORT, MOOSEFS_CHUNK_PORT + copies):
            own = directory / f"server-{port}"
            (own / "chunks").mkdir(parents=True)
            (own / "disks").write_text(f"{own / 'chunks'}\n")
            chunks = _moosefs_command("mfschunkserver", own, HDD_CONF_FILENAME=own / "disks",
                                      MASTER_HOST=network.ADDRESS, CSSERV_LISTEN_PORT=port,
                                      HDD_FSYNC_BEFORE_CLOSE=int(copies > 1))
            servers.enter_context(_server(chunks, port, own))
        yield lambda _: ["mfsmount", "-f", "-H", network.ADDRESS, "-o", options]


def keep_moosefs_copies(mount: pathlib.Path, copies: int) -> None:
    """Returns when new files get that many copies. Needs MooseFS 4."""
    _require(["mfssetsclass", "mfsfileinfo"], "install moosefs-client")
    subprocess.run(["mfssetsclass", f"{copies}CP", mount], check=True, stdout=subprocess.DEVNULL)
    deadline = time.monotonic() + START_TIMEOUT_S
    while time.monotonic() < deadline:
        (mount / "probe").unlink(missing_ok=True)
        (mount / "probe").write_bytes(bytes(1 << 16))
        shown = subprocess.run(["mfsfileinfo", mount / "probe"], check=True, capture_output=True)
        if shown.stdout.count(b"status:VALID") == copies:
            return
        time.sleep(0.5)
    raise TimeoutError(f"MooseFS does not keep {copies} copies: {shown.stdout.decode()}")


def _await_seaweedfs_volumes(master_port: int) -> None:
    """A new master creates no volume in its first 20 seconds, which must not be timed."""
    deadline = time.monotonic() + START_TIMEOUT_S
    while time.monotonic() < deadline:
        master = http.client.HTTPConnection(network.ADDRESS, master_port, timeout=START_TIMEOUT_S)
        with contextlib.closing(master):
            master.request("GET", "/dir/assign")
            if b'"fid"' in master.getresponse().read():
                return
        time.sleep(0.5)
    raise TimeoutError("SeaweedFS has created no volume; check the free space of --scratch")


@contextlib.contextmanager
def seaweedfs(directory: pathlib.Path) -> Iterator[MountCommand]:
    """A master, a volume server and a filer with LevelDB, in one process."""
    _require(["weed"], "install seaweedfs from conda-forge")
    network.isolate()
    # It names a socket in /tmp after each port. Those of an installed SeaweedFS must stay its own.
    ports = dict(zip(("master", "volume", "filer"), random.sample(range(20000, 22000), 3)))
    server = ["weed", "server", f"-ip={network.ADDRESS}", f"-dir={directory}", "-filer",
              "-master.telemetry=false", f"-filer.localSocket={directory}/filer.sock",
              *(f"-{role}.port={port}" for role, port in ports.items())]

    def mount_command(own: pathlib.Path) -> list[str]:
        return ["weed", "mount", f"-filer={network.ADDRESS}:{ports['filer']}", f"-cacheDir={own}",
                f"-localSocket={own}/mount.sock", "-dir"]

    try:
        with _server(server, ports["filer"] + SEAWEEDFS_GRPC_OFFSET, directory):
            _await_seaweedfs_volumes(ports["master"])
            yield mount_command
    finally:
        for role, port in ports.items():
            name = f"seaweedfs-{role}-grpc-{port + SEAWEEDFS_GRPC_OFFSET}.sock"
            pathlib.Path("/tmp", name).unlink(missing_ok=True)
