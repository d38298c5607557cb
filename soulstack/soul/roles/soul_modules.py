# SPDX-License-Identifier: AGPL-3.0-or-later
"""Runs the modules and commands of a play as they would run over SSH, but with less work.

Ansible packs each module with its libraries into a ZIP file, and pipes that into a new Python. The
modules of ansible-core are on this host already, so their ZIP file only points to them, and
module_server.py replaces the new Python. Another user cannot read these files and needs `sudo`, and
only Ansible can resolve the imports of other modules, so those keep Ansible's own way.
"""

import ast
import json
import os
import pwd
import re
import shlex
import socket
import subprocess
import sys
import tempfile

from soul_agent import agent, request

SCRIPTS = os.path.dirname(__file__)
SUDO_VARIABLES = ("SUDO_USER", "SUDO_UID", "SUDO_GID", "SUDO_HOME", "SUDO_COMMAND")
ASSIGNMENT = re.compile(r"([A-Za-z_]\w*)=(.*)", re.ASCII | re.DOTALL)
# Python and its libraries read these variables at their start, so a fork would ignore them.
READ_AT_START = re.compile(r"PYTHON|_?ANSIBLE_|LD_|LC_|LANG|LOCPATH|GLIBC_|OPENSSL_|TZ|HOME$")

server = None


def build_package():
    """Returns the source of a package `ansible` that shows a module none of the play's libraries."""
    folder = os.path.join(request["core"], "ansible")
    return "__path__ = [%a]\n__file__ = %a\nfrom ansible.release import __author__, __version__\n" % (
        folder,
        os.path.join(folder, "__init__.py"),
    )


def start_server(environment):
    global server
    server, listener = socket.socketpair(type=socket.SOCK_SEQPACKET)
    script = os.path.join(SCRIPTS, "module_server.py")
    with listener:
        subprocess.Popen(
            [sys.executable, script, str(listener.fileno()), build_package()],
            env=environment,
            pass_fds=[listener.fileno()],
            stderr=subprocess.DEVNULL,
        )


def read_output(file):
    from ansible.module_utils.common.text.converters import to_text

    file.seek(0)
    return to_text(file.read(), errors="surrogate_then_replace")


def run_in_fork(payload, environment, cwd):
    """Returns None if the server has ended before it got the module."""
    channel, theirs = socket.socketpair()
    output, errors = (tempfile.TemporaryFile(dir=request["folder"]) for _ in range(2))
    with channel, output, errors, channel.makefile("rb") as replies:
        try:
            with theirs:
                socket.send_fds(server, [b"\n"], [each.fileno() for each in (theirs, output, errors)])
            group = int(replies.readline())
        except (OSError, ValueError):
            return None
        agent.ask("act", group=group)
        module = {"payload": payload.decode("latin-1"), "environment": dict(environment, PWD=cwd), "cwd": cwd}
        channel.sendall(json.dumps(module).encode() + b"\n")
        code = int(replies.readline() or 1)
        stdout, stderr = read_output(output), read_output(errors)
    lines = {"stdout_lines": stdout.splitlines(), "stderr_lines": stderr.splitlines()}
    return dict(lines, rc=code, stdout=stdout, stderr=stderr)


def identify_python(path):
    """The Python of a virtual environment is a link to the system's, but has other packages."""
    return os.path.realpath(os.path.dirname(path)), os.path.realpath(path)


def find_fork_environment(command):
    """Returns the variables of a command that only starts this Python, if a fork can do the same."""
    *words, program = shlex.split(command)
    matches = [ASSIGNMENT.fullmatch(word) for word in words]
    if identify_python(program) != identify_python(sys.executable):
        return None
    if not all(each and not READ_AT_START.match(each[1]) for each in matches):
        return None
    return dict(each.groups() for each in matches)


def with_bytecode_cache(payload):
    """Puts bytecode_cache.py in front of a module that Ansible pipes into Python."""
    names = {"FOLDER": os.path.join(request["core"], "__pycache__"), "OWNER": os.getuid()}
    os.makedirs(names["FOLDER"], exist_ok=True)
    with open(os.path.join(SCRIPTS, "bytecode_cache.py"), "rb") as file:
        return b"exec(%a, %a)\nexec(%a)\n" % (file.read(), names, payload)


def describe_sudo(login):
    """Returns the variables that `sudo` sets for this user, except the command."""
    try:
        account = pwd.getpwnam(login)
    except KeyError:
        return {"SUDO_USER": login}
    values = {"SUDO_USER": login, "SUDO_UID": str(account.pw_uid), "SUDO_GID": str(account.pw_gid)}
    return dict(values, SUDO_HOME=account.pw_dir) if "SUDO_HOME" in os.environ else values


def use_login(action, variables):
    """As over SSH, a command starts in the login's home, and without `become` runs as that user."""
    from ansible import constants
    from ansible.plugins.loader import become_loader

    connection, login = action._connection, request.get("sudoUser")
    if request["play"]["circumstances"]["connection"] == "agent":
        login = action._templar.template(variables.get("ansible_user") or variables.get("ansible_ssh_user"))
    homes = [os.path.expanduser("~" + name) for name in (login, os.environ["USER"]) if name]
    home = next((each for each in homes if os.access(each, os.X_OK)), None)
    if home:
        type(connection).cwd = property(lambda _: home, lambda *_: None)
    action._soul_login = str(login) if login else None
    if login and connection.become is None and not action._task.delegate_to:
        become = become_loader.get(constants.DEFAULT_BECOME_METHOD)
        become.set_options(direct={"become_user": str(login)})
        connection.set_become_plugin(become)


def find_sudo_changes(action):
    """Under ansible-playbook, it is the login that calls `sudo`, and only to become another user."""
    login = action._soul_login
    if not login:
        return {}
    if action._connection.become and action.get_become_option("become_user") != login:
        return describe_sudo(login)
    return dict.fromkeys(SUDO_VARIABLES)


def with_variables(command, changes):
    steps = [
        "unset " + name if value is None else "export %s=%s" % (name, shlex.quote(value))
        for name, value in changes.items()
    ]
    return " && ".join(steps + [command])


def changes_user(action):
    become = action._connection.become
    return become is not None and action.get_become_option("become_user") != action._get_remote_user()


def skip_packing():
    """Makes `_configure_module` note in `_soul_is_linked` whether the ZIP file only points to the module."""
    from ansible.executor import module_common
    from ansible.plugins import action as actions
    from ansible.plugins.loader import module_utils_loader

    configure, modify = actions.ActionBase._configure_module, actions.modify_module
    add_libraries, add_module = module_common.recursive_finder, module_common._add_module_to_zip
    builtin, package = os.path.join(request["core"], "ansible", "modules"), build_package()
    current = None

    def configure_and_note(action, *args, **kwargs):
        nonlocal current
        current = action
        return configure(action, *args, **kwargs)

    def modify_or_link(*args, **kwargs):
        path = args[1] if args else kwargs["module_path"]
        # A role's own module_utils can replace those of ansible-core.
        has_own_libraries = any(map(os.path.isdir, module_utils_loader._extra_dirs))
        is_linked = os.path.dirname(path) == builtin and not changes_user(current) and not has_own_libraries
        current._soul_is_linked = is_linked
        # Ansible caches a ZIP file by the module and the compression.
        return modify(*args, **dict(kwargs, module_compression="ZIP_STORED" if is_linked else "ZIP_DEFLATED"))

    def add_libraries_or_link(name, full_name, source, archive, *args, **kwargs):
        if not current._soul_is_linked:
            return add_libraries(name, full_name, source, archive, *args, **kwargs)
        archive.writestr("ansible/__init__.py", package)
        read_metadata = getattr(module_common, "_get_module_metadata", None)
        return read_metadata and read_metadata(ast.parse(source if b"METADATA" in source else ""))

    def add_module_unless_linked(*args, **kwargs):
        if not current._soul_is_linked:
            add_module(*args, **kwargs)

    actions.ActionBase._configure_module, actions.modify_module = configure_and_note, modify_or_link
    module_common.recursive_finder, module_common._add_module_to_zip = add_libraries_or_link, add_module_unless_linked


def watch_modules():
    from ansible.plugins.action import ActionBase

    execute = ActionBase._low_level_execute_command

    def execute_as_login(action, cmd, sudoable=True, in_data=None, *args, **kwargs):
        # Ansible's own preparations, such as a temporary folder, change nothing that lasts.
        if not sudoable:
            return execute(action, cmd, sudoable, in_data, *args, **kwargs)
        changes = find_sudo_changes(action)
        is_module = isinstance(in_data, bytes) and b"_ansiballz_main" in in_data
        if is_module and action._soul_is_linked:
            environment = find_fork_environment(cmd)
            cwd = os.fsdecode(action._connection.cwd or "/")
            result = environment is not None and run_in_fork(in_data, dict(changes, **environment), cwd)
            if result:
                return result
        elif is_module:
            in_data = with_bytecode_cache(in_data)
        agent.ask("act")
        return execute(action, with_variables(cmd, changes), sudoable, in_data, *args, **kwargs)

    skip_packing()
    ActionBase._low_level_execute_command = execute_as_login
