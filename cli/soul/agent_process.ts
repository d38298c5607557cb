// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Starts the Soul agent as a child process. Tasks and secrets are never passed in its arguments or
 * environment.
 *
 * @module
 */

import { childEnvironment } from "../../lib/base/child_environment.ts";
import { ownArguments } from "../own_arguments.ts";

/** Environment variables needed to find programs, proxies, CAs and the runtime's libraries. */
const INHERITED =
  /^(?:PATH|HOME|TMPDIR|SSH_AUTH_SOCK|SOUL_PLUGIN_CACHE|XDG_CACHE_HOME|SSL_CERT_(?:FILE|DIR)|DENO_(?:DIR|CERT|TLS_CA_STORE)|NODE_EXTRA_CA_CERTS|NPM_CONFIG_REGISTRY|(?:https?|no|all)_proxy)$/i;

/** Returns the environment that a child process of this program needs. */
export function ownEnvironment(): Record<string, string> {
  return {
    ...childEnvironment(INHERITED),
    DENO_NO_UPDATE_CHECK: "1",
    NO_COLOR: "1",
  };
}

export function startAgent(): Deno.ChildProcess {
  return new Deno.Command(Deno.execPath(), {
    args: [...ownArguments(), "soul", "apply"],
    clearEnv: true,
    env: ownEnvironment(),
    stdin: "piped",
    stdout: "piped",
    stderr: "piped",
  }).spawn();
}
