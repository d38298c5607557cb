# SPDX-License-Identifier: AGPL-3.0-or-later
"""Runs the modules of roles, each in a fork of a Python that has imported only their common libraries.

The arguments are the descriptor of a socket, and the source of the package `ansible`. A message on
the socket has three descriptors: a channel, and the files for a module's output and errors. Over the
channel go a process group, a request and an exit code, each as one JSON line. Only forks read it.
"""

import gc
import importlib
import json
import os
import select
import signal
import site
import socket
import sys
import types

LIBRARIES = (
    "base64",
    "runpy",
    "zipfile",
    "ansible.module_utils.basic",
    "ansible.module_utils._internal._ansiballz._loader",
)


def import_libraries(source):
    package = sys.modules["ansible"] = types.ModuleType("ansible")
    exec(source, vars(package))
    gc.disable()
    for name in LIBRARIES:
        try:
            importlib.import_module(name)
        except ModuleNotFoundError:
            pass  # Older versions of Ansible have no loader.
    gc.freeze()
    gc.enable()


def describe_installation():
    """Changes when a role installs what Python reads at its start: itself, a package or a locale."""
    folders = sys.path + site.getsitepackages() + [site.getusersitepackages()]
    paths = [sys.executable, "/usr/lib/locale", "/etc/localtime", "/etc/ld.so.cache"] + folders
    return [os.path.exists(path) and os.stat(path).st_ctime_ns for path in paths]


def supervise(channel, output, errors):
    """Returns the request in the fork that must run it."""
    signal.signal(signal.SIGCHLD, signal.SIG_DFL)
    # As over SSH, each module has its own session.
    os.setsid()
    try:
        os.write(channel, b"%d\n" % os.getpid())
        with open(channel, "rb", closefd=False) as lines:
            request = json.loads(lines.readline())
        pid = os.fork()
        if pid == 0:
            os.dup2(output, 1)
            os.dup2(errors, 2)
            for each in channel, output, errors:
                os.close(each)
            return request
        os.write(channel, b"%d\n" % os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1]))
    except (OSError, ValueError):
        pass  # The task was stopped.
    os._exit(0)


def serve(listener, installation):
    """Returns a request in the fork that must run it."""
    signal.signal(signal.SIGCHLD, signal.SIG_IGN)
    while True:
        select.select([listener], [], [])
        if describe_installation() != installation:
            os.execv(sys.executable, [sys.executable] + sys.argv)
        descriptors = socket.recv_fds(listener, 1, 3)[1]
        if not descriptors:
            os._exit(0)
        if os.fork() == 0:
            listener.close()
            return supervise(*descriptors)
        for each in descriptors:
            os.close(each)


def main():
    sys.path = [each for each in sys.path if each != os.path.dirname(os.path.realpath(__file__))]
    installation = describe_installation()
    import_libraries(sys.argv[2])
    request = serve(socket.socket(fileno=int(sys.argv[1])), installation)
    for name, value in request["environment"].items():
        if value is None:
            os.environ.pop(name, None)
        else:
            os.environ[name] = value
    os.chdir(request["cwd"])
    importlib.invalidate_caches()
    sys.argv = [""]
    exec(request["payload"].encode("latin-1"), {"__name__": "__main__"})


main()
