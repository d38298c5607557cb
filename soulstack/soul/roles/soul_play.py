# SPDX-License-Identifier: AGPL-3.0-or-later
"""Gives Ansible the inventory of the run, and makes it run the play on this host alone."""

import base64
import getpass
import json
import os
import shutil
import sys

NOTIFY_PENDING = "Notify the pending handlers of an earlier run"

# An inventory file could not give both the hosts and the members of each group their order.
INVENTORY_PLUGIN = """
import os
import sys
from soul_agent import request
from ansible.plugins.inventory import BaseInventoryPlugin

class InventoryModule(BaseInventoryPlugin):
    NAME = "soul"

    def parse(self, inventory, loader, path, cache=True):
        play = request["play"]
        for name, _ in play["hosts"]:
            inventory.add_host(name)
        if "inventoryFile" in play:
            inventory.set_variable(play["sid"], "inventory_file", play["inventoryFile"])
            inventory.set_variable(play["sid"], "inventory_dir", os.path.dirname(play["inventoryFile"]))
        for group in play["groups"]:
            inventory.add_group(group["name"])
        for group in play["groups"]:
            for name in group["hosts"]:
                inventory.add_host(name, group["name"])
            for name in group["children"]:
                inventory.add_child(group["name"], name)
        inventory.set_variable("all", "ansible_python_interpreter", sys.executable)
        is_local = play["circumstances"]["connection"] == "local"
        inventory.set_variable("all", "ansible_connection", "local" if is_local else "ssh")
"""


def as_text(value):
    """Marks every string as one that Ansible must never evaluate."""
    if isinstance(value, dict):
        return {key: as_text(each) for key, each in value.items()}
    if isinstance(value, list):
        return [as_text(each) for each in value]
    return {"__ansible_unsafe": value} if isinstance(value, str) else value


def build_play(request):
    variables = as_text(request["vars"])
    role = {"name": request["role"]}
    if "tasksFrom" in request:
        role["tasks_from"] = request["tasksFrom"]
    tasks = [{"import_role": role, "vars": variables}]
    if request["hasEarlierWork"]:
        # The role comes first, because it may repair the cause of a handler's failure.
        tasks.append({"name": NOTIFY_PENDING, "assert": {"that": True}})
    connection, user = request["play"]["circumstances"]["connection"], getpass.getuser()
    play = {"hosts": "all", "vars": variables, "tasks": tasks, "remote_user": request.get("sudoUser", user)}
    if "sudoUser" in request or connection == "agent" and os.getuid() == 0:
        play.update(become=True, become_user=user)
    return play


def build_configuration(request, folder):
    project = request["project"]
    lines = [
        "[defaults]",
        "home = " + folder,
        "local_tmp = " + folder + "/play",
        "roles_path = " + project + "/roles",
        # Ansible adds the collections beside the playbook.
        "collections_path = " + ":".join([folder] + request["collections"]),
        # The collections that the host has itself are not pinned.
        "collections_scan_sys_path = false",
        *("%s_plugins = %s/%s" % (kind, folder, kind) for kind in ("callback", "inventory", "filter")),
        "stdout_callback = soul",
        "no_target_syslog = true",
        # By default, Ansible wakes 1,000 times a second while it waits for a task.
        "internal_poll_interval = 0.005",
        "deprecation_warnings = false",
        "force_valid_group_names = ignore",
        "[connection]",
        "pipelining = true",
        "[inventory]",
        "enable_plugins = soul",
        "unparsed_is_failed = true",
    ]
    if os.getuid() == 0 and not request["hasSudo"]:
        lines += ["[privilege_escalation]", "become_method = su", "become_flags = -s /bin/sh"]
    return "\n".join(lines)


def write_file(folder, name, content):
    path = os.path.join(folder, name)
    os.makedirs(os.path.dirname(path), exist_ok=True)
    with open(path, "wb") as file:
        file.write(content if isinstance(content, bytes) else content.encode())
    return path


def write_configuration(request, folder, plugins):
    """Writes what Ansible reads when it is imported, and returns the path of its settings."""
    for kind, text in dict(plugins, inventory=INVENTORY_PLUGIN).items():
        write_file(folder, kind + "/soul.py", text)
    return write_file(folder, "ansible.cfg", build_configuration(request, folder))


def write_play(request, folder):
    """Writes everything that may have secrets to the private folder, and returns the arguments."""
    play, project = request["play"], request["project"]
    for name, variables in play["hosts"]:
        if variables and "/" not in name:
            # Ansible would take a file that begins with a brace for JSON.
            write_file(folder, "host_vars/%s/main.yml" % name, "---\n" + variables)
    for path, content in play["decrypted"].items():
        link = os.path.join(project, path)
        target = write_file(folder, "decrypted/" + path, base64.b64decode(content))
        shutil.copymode(link, target)
        os.remove(link)
        os.symlink(target, link)
    # The folder of the playbook is where a role looks for the repository's files.
    playbook = os.path.join(project, ".play.json")
    os.symlink(write_file(folder, "play.json", json.dumps([build_play(request)])), playbook)
    check = ["--check"] if request["isDryRun"] else []
    return ["ansible-playbook", "--diff", "--inventory=" + write_file(folder, "hosts", ""), playbook] + check


def order_hosts(inventory, names):
    """Returns the hosts in the order of the group that a playbook would name for them."""
    groups, wanted = inventory.get_groups_dict(), set(names)
    members = next((each for each in groups.values() if set(each) == wanted), groups["all"])
    return [name for name in members if name in wanted]


def limit_to_this_host(request):
    """A pattern could also match a group with this host's name, whose tasks would then run here."""
    from ansible.executor.playbook_executor import PlaybookExecutor
    from ansible.plugins.loader import connection_loader
    from ansible.vars.manager import VariableManager

    sid, circumstances = request["play"]["sid"], request["play"]["circumstances"]
    get_variables, get_connection = VariableManager._get_magic_variables, connection_loader.get_with_context
    hosts = []

    def get_batches(executor, play):
        hosts.extend(order_hosts(executor._inventory, request["play"]["playHosts"]))
        return [[executor._inventory.get_host(sid)]]

    def get_with_play_hosts(*args, **kwargs):
        variables = get_variables(*args, **kwargs)
        if "ansible_play_hosts" in variables:
            batch = hosts if circumstances["batchSize"] == circumstances["playSize"] else [sid]
            variables.update(ansible_play_hosts=hosts[:], ansible_play_hosts_all=hosts[:])
            variables.update(ansible_play_batch=batch[:], play_hosts=batch[:])
        return variables

    PlaybookExecutor._get_serialized_batches = get_batches
    VariableManager._get_magic_variables = get_with_play_hosts
    # The variable ansible_connection keeps its value, but no other connection is ever opened.
    connection_loader.get_with_context = lambda _, *args, **kwargs: get_connection("local", *args, **kwargs)


def find_python_fault(core):
    """Compares this Python with those that the metadata of ansible-core lists for a control node."""
    lines = []
    for name in os.listdir(core):
        for part in ("METADATA", "PKG-INFO") if name.startswith("ansible_core-") else ():
            if os.path.exists(os.path.join(core, name, part)):
                with open(os.path.join(core, name, part), encoding="utf-8") as file:
                    lines = file.read().splitlines()
    prefix, own = "Classifier: Programming Language :: Python :: 3.", sys.version_info[1]
    minors = [int(line[len(prefix):]) for line in lines if line.startswith(prefix)]
    if not minors or min(minors) <= own <= max(minors):
        return None
    version = next(line.split()[1] for line in lines if line.startswith("Version: "))
    return (
        "ansible-core %s needs Python 3.%d to 3.%d on each host, but %s is 3.%d: name another interpreter "
        'in "python", or install another ansible-core where the Keeper or soulctl runs'
    ) % (version, min(minors), max(minors), sys.executable, own)
