# SPDX-License-Identifier: AGPL-3.0-or-later
"""Asks the agent before a role reads something that is different on a managed host."""

import functools
import os
import re

import soul_reads
from soul_agent import agent, request

FILTER_PLUGIN = """
from soul_agent import agent

class FilterModule:
    def filters(self):
        return {"soul_missing": lambda name: agent.ask("use", use={"kind": "variable", "name": name})}
"""

# The special variables that have the value that they would have under ansible-playbook. The paths of
# the playbook and the roles lead to copies.
EQUAL_VARIABLES = frozenset(
    """ansible_check_mode ansible_collection_name ansible_dependent_role_names ansible_diff_mode
    ansible_play_batch ansible_play_hosts ansible_play_hosts_all ansible_play_name ansible_play_role_names
    ansible_playbook_python ansible_role_name ansible_role_names ansible_run_tags ansible_skip_tags
    ansible_verbosity ansible_version groups hostvars omit play_hosts playbook_dir role_name role_names
    role_path role_uuid""".split()
)
# Ansible sets these elsewhere, or only in some runs.
FURTHER_VARIABLES = ("ansible_limit", "template_fullpath", "template_host", "template_mtime", "template_uid")
INVENTORY_VARIABLES = ("inventory_dir", "inventory_file")
SUDO_VARIABLES = ("SUDO_USER", "SUDO_UID", "SUDO_GID")
IN_MEMORY_ACTIONS = ("assert", "debug", "fail", "include_vars", "set_fact", "validate_argument_spec")
# The lookups whose terms decide whether they differ. Other terms may be secret, and are not sent.
JUDGED_BY_TERM = ("env", "pipe", "lines", "password")


def watch_hostvars(ask, sid):
    from ansible.vars.hostvars import HostVarsVars

    def guard(method):
        def guarded(variables, *key):
            if variables._vars.get("inventory_hostname") != sid:
                ask("hostvar", str(key[0]) if key else "*")
            return method(variables, *key)

        return guarded

    for name in "__getitem__", "__contains__", "__iter__":
        setattr(HostVarsVars, name, guard(getattr(HostVarsVars, name)))


def name_lookup(lookup):
    """Returns the short name of a lookup of ansible-core, and the full name of any other."""
    parts = type(lookup).__module__.split(".")
    if parts[0] == "ansible_collections":
        return parts[-1] if parts[1:3] == ["ansible", "builtin"] else ".".join(parts[1:3] + parts[-1:])
    file = type(lookup).run.__code__.co_filename
    name = os.path.splitext(os.path.basename(file))[0]
    return name if soul_reads.is_below(file, request["core"]) else "ansible.legacy." + name


def watch_lookups(ask):
    from ansible.plugins.lookup import LookupBase

    initialize = LookupBase.__init__

    def initialize_and_guard(lookup, *args, **kwargs):
        initialize(lookup, *args, **kwargs)
        name, run = name_lookup(lookup), lookup.run

        def guarded(terms, *args, **kwargs):
            for term in map(str, terms) if name in JUDGED_BY_TERM else [""]:
                ask("lookup", name, term="" if name == "env" and term in os.environ else term)
            return run(terms, *args, **kwargs)

        lookup.run = guarded

    LookupBase.__init__ = initialize_and_guard


def watch_variables(ask):
    """Asks when Jinja compiles a text that names a special variable which is not known to be equal."""
    from ansible.vars.manager import VariableManager
    from jinja2 import Environment

    play, tokenize, get_variables = request["play"], Environment._tokenize, VariableManager._get_magic_variables
    kinds = dict.fromkeys(FURTHER_VARIABLES + (() if "inventoryFile" in play else INVENTORY_VARIABLES), "special")
    if "ansible_user" in play["circumstances"]["missing"]:
        kinds.update(dict.fromkeys(SUDO_VARIABLES, "sudo"))

    def get_and_note(*args, **kwargs):
        variables = get_variables(*args, **kwargs)
        kinds.update(dict.fromkeys(variables.keys() - EQUAL_VARIABLES, "special"))
        return variables

    def tokenize_and_ask(environment, source, name, filename=None, state=None):
        if any(each in source for each in kinds):
            for _, token, text in environment.lexer.tokeniter(source, name, filename, state):
                word = text.strip("'\"")
                if token in ("name", "string") and word in kinds and word not in request["vars"]:
                    ask(kinds[word], word)
        return tokenize(environment, source, name, filename, state)

    VariableManager._get_magic_variables, Environment._tokenize = get_and_note, tokenize_and_ask


def watch_searches(node):
    """Ansible's search takes an absolute path as it is, and a copy of a folder needs all of it."""
    from ansible.parsing.dataloader import DataLoader

    find, read = DataLoader.path_dwim_relative_stack, DataLoader._get_file_contents

    def find_and_check(loader, paths, dirname, source, *args, **kwargs):
        if str(source).startswith(("/", "~")):
            node.check(str(source))
        return find(loader, paths, dirname, source, *args, **kwargs)

    def check_and_read(loader, file_name, *args, **kwargs):
        node.check(loader.path_dwim(file_name))
        return read(loader, file_name, *args, **kwargs)

    DataLoader.path_dwim_relative_stack, DataLoader._get_file_contents = find_and_check, check_and_read


def check_arguments(node, task):
    """A module or program that gets a path of the repository would not find the files that were not sent."""
    action = task.action.split(".")[-1]
    if action == "synchronize" and not task.delegate_to:
        source = str(task.args.get("dest" if task.args.get("mode") == "pull" else "src"))
        candidate = source if source.startswith(("/", "~")) else os.path.join(node.project, "files", source)
        node.check(candidate, is_listed=True)
    is_on_control_node = task.delegate_to or request["play"]["circumstances"]["connection"] == "local"
    if is_on_control_node and action not in IN_MEMORY_ACTIONS:
        text = str([value for key, value in task.args.items() if key != "dest"])
        for path in re.findall(re.escape(node.project) + r"[^\s'\"\\;*?]*", text):
            # Of its own folder, a role lacks only the tests and documents.
            node.check(path, is_listed=not path.startswith(node.project + "/roles/"))


def watch():
    """Returns a function that checks the arguments of an action."""

    @functools.lru_cache(maxsize=None)
    def ask(kind, name, **more):
        agent.ask("use", use=dict(more, kind=kind, name=name))

    node = soul_reads.watch_reads(ask)
    watch_hostvars(ask, request["play"]["sid"])
    watch_lookups(ask)
    watch_variables(ask)
    watch_searches(node)
    return functools.partial(check_arguments, node)
