# SPDX-License-Identifier: AGPL-3.0-or-later
"""Imports Ansible, and spares each play the work that does not depend on its role."""

import gc
import hashlib
import importlib
import os
import pickle
import sys

from soul_agent import request

# Ansible parses many files, which makes many objects and little garbage.
ALLOCATIONS_PER_COLLECTION = 100000
# These functions parse the large, constant files of ansible-core and of collections, and never a role's.
CONSTANT_READERS = ("_read_config_yaml_file", "_meta_yml_to_dict")
# Each play or task would import these by itself. Not every version of Ansible has all of them.
LATE_IMPORTS = (
    "ansible.executor.task_executor",
    "ansible.module_utils._internal._json._profiles._module_legacy_c2m",
    "ansible.module_utils._internal._json._profiles._module_legacy_m2c",
    "ansible.parsing.yaml.dumper",
    "ansible.plugins.strategy",
    "ansible.utils.encrypt",
)


def store(file, value):
    temporary = "%s.%d" % (file, os.getpid())
    try:
        os.makedirs(os.path.dirname(file), exist_ok=True)
        with open(temporary, "wb") as output:
            pickle.dump(value, output)
        os.rename(temporary, file)
    except OSError:
        pass  # The role must also work on a full disk.


def cache_constant_yaml():
    """Without the compiled parser, which fits only one Python, these files take more than a second."""
    import yaml

    load = yaml.load

    def load_cached(stream, *args, **kwargs):
        if sys._getframe(1).f_code.co_name not in CONSTANT_READERS:
            return load(stream, *args, **kwargs)
        text = stream.read() if hasattr(stream, "read") else stream
        digest = hashlib.sha256(sys.version.encode() + (text.encode() if isinstance(text, str) else text))
        file = os.path.join(request["core"], "__pycache__", digest.hexdigest() + ".pickle")
        try:
            with open(file, "rb") as cached:
                return pickle.load(cached)
        except (OSError, EOFError, ValueError, pickle.UnpicklingError):
            value = load(text, *args, **kwargs)
        store(file, value)
        return value

    yaml.load = load_cached


def preload_only(loader, names):
    """A play begins by loading all plug-ins of a kind. It still finds the others when it needs them."""
    load_all = loader.all

    def load_some(*args, **kwargs):
        if not kwargs.get("class_only"):
            return load_all(*args, **kwargs)
        return [loader.get(name, class_only=True) for name in names]

    loader.all = load_some


def import_ansible():
    gc.disable()
    try:
        cache_constant_yaml()
        importlib.import_module("ansible.cli.playbook")
    except (ImportError, SyntaxError) as error:
        sys.exit("This version of Ansible cannot run with Python %s: %s" % (sys.version.split()[0], error))
    for name in LATE_IMPORTS:
        try:
            importlib.import_module(name)
        except ModuleNotFoundError:
            pass
    from ansible import constants
    from ansible.plugins import loader

    preload_only(loader.become_loader, [constants.DEFAULT_BECOME_METHOD])
    preload_only(loader.callback_loader, [])
    preload_only(loader.connection_loader, ["local"])
    preload_only(loader.shell_loader, ["sh"])
    # Each play and task is a fork, whose garbage collector would otherwise copy the imported modules.
    gc.freeze()
    gc.set_threshold(ALLOCATIONS_PER_COLLECTION)
    gc.enable()
