# SPDX-License-Identifier: AGPL-3.0-or-later
"""Runs in front of each module of a role, with the globals FOLDER and OWNER.

Ansible sends a module and its libraries as sources in a ZIP file, and compiling them takes most of
a task's time. This caches the bytecode by the digest of the source. Parameters are not in that file.
"""

import _imp
import hashlib
import marshal
import os
import sys
import zipimport
from importlib.machinery import SourceFileLoader

compile_source = getattr(zipimport, "_compile_source", None)


def store(file, code):
    temporary = "%s.%d" % (file, os.getpid())
    try:
        with open(temporary, "wb") as output:
            marshal.dump(code, output)
        os.rename(temporary, file)
    except OSError:
        pass  # The module must also work on a full disk.


def load_from_core(path, source):
    """Most libraries are files of ansible-core, whose bytecode came with it."""
    file = os.path.join(os.path.dirname(FOLDER), path.rpartition(".zip/")[2])
    loader = SourceFileLoader("library", file)
    try:
        return loader.get_code("library") if loader.get_data(file) == source else None
    except (OSError, EOFError, ValueError, ImportError):
        return None


def compile_cached(path, source, *others):
    file = os.path.join(FOLDER, hashlib.sha256(sys.version.encode() + source).hexdigest())
    try:
        with open(file, "rb") as cached:
            code = marshal.loads(cached.read())
    except (OSError, EOFError, ValueError, TypeError):
        code = load_from_core(path, source) or compile_source(path, source, *others)
        store(file, code)
    _imp._fix_co_filename(code, path)
    return code


# A task that becomes another user shares no code with the agent's user.
if compile_source and os.getuid() == OWNER:
    zipimport._compile_source = compile_cached
