// SPDX-License-Identifier: AGPL-3.0-or-later

/** The files and keys of a server's state, for the subcommands of `batuta state`. @module */

import { CodedError, codeOf, formatError } from "../lib/base/errors.ts";
import { shellWord } from "../lib/base/shell.ts";
import type { StateFiles } from "../lib/cosi/store/backup/back_up.ts";
import type { KeyAccess } from "../lib/cosi/store/backup/check_state.ts";
import type { Config } from "../server/config/parse_config.ts";

/**
 * Reads the state encryption keys. They may be unavailable to this command, for example if they are
 * systemd credentials of the server.
 */
export async function readKeys(
  { key }: Config["state"],
): Promise<{ readonly keys: KeyAccess; readonly note: string }> {
  const { readStateKeys } = await import("../server/config/state_key.ts");
  try {
    const { current, previous } = readStateKeys(key);
    if (current === undefined) return { keys: undefined, note: "every record was read" };
    const keys = { current: current.reveal(), previous: previous.map((each) => each.reveal()) };
    return { keys, note: "every record was read with the configured key" };
  } catch (error) {
    if (codeOf(error) !== "invalidArgument") throw error;
    const note = `the records are complete, but were not decrypted. ${formatError(error)}`;
    return { keys: "unavailable", note };
  }
}

export async function filesOf(config: Config, doing: string): Promise<StateFiles> {
  const { apiDirectoryOf } = await import("../server/config/api_url.ts");
  const { state, machineStore, auditPath } = config;
  const machines = machineStore.path === ":memory:" ? undefined : machineStore.path;
  const auditLog = auditPath === ":memory:" ? undefined : auditPath;
  const others = { machineStore: machines, auditLog, caDirectory: apiDirectoryOf(config) };
  switch (state.kind) {
    case "sqlite":
      return { kind: "sqlite", path: state.sqlite.path, ...others };
    case "kv":
      if (state.kv.path !== "") {
        return { kind: "kv", path: state.kv.path, ...others };
      }
      throw refuse(
        doing,
        "the location of the Deno KV database is unknown; set state.kv.path to a file",
      );
    case "etcd":
      throw refuse(
        doing,
        `${etcdAdvice(state.etcd)}. Copy api.directory too, and after a restore start the server ` +
          'once with "batuta serve --after-restore". Or use "batuta ctl backup create --server", which ' +
          "works with every state store",
      );
    case "memory":
      throw refuse(doing, 'state.kind is "memory", which keeps nothing');
  }
}

/**
 * Explains how to back up an etcd state store with etcd's own tools, which also handle its members.
 */
function etcdAdvice({ endpoints, child }: Config["state"]["etcd"]): string {
  if (child.dataDirectory !== undefined) {
    return "it is stored in an etcd that the server runs itself; stop the server and copy the directory " +
      `"${child.dataDirectory}", or take "etcdctl --endpoints=URL snapshot save FILE" while it ` +
      'runs, with the URL that "ps -C etcd -o args" shows for --advertise-client-urls';
  }
  return `it is stored in etcd, so use etcd's own tools: "etcdctl --endpoints=${
    shellWord(endpoints[0] ?? "URL")
  } snapshot ` +
    'save FILE" while servers run, "etcdutl snapshot restore FILE" while they do not';
}

function refuse(doing: string, why: string): CodedError {
  return new CodedError("unsupported", `Cannot ${doing} the state: ${why}`);
}
