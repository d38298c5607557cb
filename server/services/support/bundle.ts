// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Builds the support bundle of a cluster. Bundles are requested when something is broken, so data
 * that cannot be read is listed in `errors.txt` and the rest is still collected.
 *
 * @module
 */

import type { AuditLog } from "../../../access/audit/log.ts";
import { searchLog } from "../../../access/audit/read.ts";
import { CodedError, formatError } from "../../../lib/base/errors.ts";
import { VERSION } from "../../../lib/base/version.ts";
import { listResources, peekResource } from "../../../lib/cosi/typed.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import { ClusterSecret } from "../../../resources/cluster/cluster_identity.ts";
import { MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import type { Decompressor } from "../../api/compression/dictionary.ts";
import type { Config } from "../../config/parse_config.ts";
import { knownTokens } from "../../join/known_tokens.ts";
import { Archive } from "./archive.ts";
import { machineFiles, type MachineSources } from "./machine_files.ts";
import type { BundleFile } from "./bundle_file.ts";
import { redactDocuments, redactText, secretsIn } from "../../api/redaction.ts";
import type { AccessPolicy } from "../../../lib/cosi/remote/access_policy.ts";
import { stateFiles } from "./state_files.ts";

/** The data sources of a bundle. `audit` and `config` are absent if the caller may not see them. */
export interface BundleSources extends MachineSources {
  readonly decompressor: Pick<Decompressor, "decompress">;
  readonly policy?: Pick<AccessPolicy, "load">;
  readonly audit: AuditLog | undefined;
  readonly config: Config | undefined;
}

/** The progress report for one collected file. */
export interface Progress {
  readonly source: string;
  readonly state: string;
  readonly error: string;
  readonly total: number;
  readonly value: number;
}

/**
 * Size of a support bundle. Leaves room for the error list and encryption, because the bundle must
 * fit in one 32 MiB message.
 *
 * @limit Server
 */
const LIMIT_BYTES = 30 << 20;
const ERRORS_LENGTH = 1 << 20;

const AT_ONCE = 16;
const PIECE_MS = 20_000;
const AUDIT_EVENTS = 5_000;

/** Yields progress for each file, and returns the zip file. */
export async function* makeBundle(
  sources: BundleSources,
  cluster: string,
  signal: AbortSignal,
): AsyncGenerator<{ readonly progress: Progress }, Uint8Array> {
  const { state } = sources;
  const pieces = piecesOf(sources, cluster);
  const secrets = secretsIn(
    new TextDecoder().decode(peekResource(state, ClusterSecret, cluster)?.spec.data),
  );
  const archive = new Archive();
  const silent = new Set<string>();
  let isFull = false;
  /** Collects one file. Returns the error text, or "" on success. */
  const add = async ({ machine = "", path, read }: BundleFile): Promise<string> => {
    if (isFull) return "Left out: the bundle is full";
    if (silent.has(machine)) return "Left out: the machine does not answer";
    const known = [...secrets, ...knownTokens(state, machine)];
    const timeout = AbortSignal.timeout(PIECE_MS);
    try {
      const text = await read(AbortSignal.any([signal, timeout]));
      if (text !== "") await archive.add(path, redactText(text, known), LIMIT_BYTES);
      return "";
    } catch (error) {
      isFull ||= error instanceof CodedError && error.details.isFull === true;
      if (!timeout.aborted || machine === "") return redactText(formatError(error), known);
      silent.add(machine);
      return `The machine did not answer within ${PIECE_MS / 1000} s`;
    }
  };
  const bySource = Map.groupBy(pieces, ({ machine }) => machine ?? "server");
  const done = new Map<string, number>();
  const errors: string[] = [];
  const running = pieces.slice(0, AT_ONCE).map(add);
  for (const [at, { machine: source = "server", path }] of pieces.entries()) {
    const why = await running.shift();
    if (signal.aborted) {
      throw new CodedError(
        "cancelled",
        "The call was cancelled while the support bundle was being collected",
      );
    }
    const next = pieces[at + AT_ONCE];
    if (next !== undefined) running.push(add(next));
    const [name, value] = [path.at(-1) ?? "", (done.get(source) ?? 0) + 1];
    done.set(source, value);
    if (why) errors.push(`${path.join("/")}: ${why}\n`);
    const total = bySource.get(source)?.length ?? 0;
    yield { progress: { source, state: name, error: why ? `${name}: ${why}` : "", total, value } };
  }
  if (errors.length > 0) await archive.add(["errors.txt"], errors.join("").slice(0, ERRORS_LENGTH));
  return archive.finish();
}

/**
 * Ordered by importance, in case the bundle gets full: the first file of each machine comes first.
 */
function piecesOf(sources: BundleSources, cluster: string): readonly BundleFile[] {
  const { state, decompressor, audit, config } = sources;
  const members = [ClusterMachine, MachineSetNode].flatMap((type) =>
    listResources(state, type, { [LABEL_CLUSTER]: cluster })
  );
  // A machine that is assigned to this cluster may still be a member of another cluster.
  const machines = [...new Set(members.map(({ metadata }) => metadata.id))].filter((id) =>
    (peekResource(state, ClusterMachine, id)?.metadata.labels[LABEL_CLUSTER] ?? cluster) === cluster
  );
  const ofMachines = machines.flatMap((id) => [...machineFiles(sources, id).entries()]);
  return [
    { path: ["server", "version.txt"], read: () => `batuta ${VERSION} on ${Deno.build.target}\n` },
    {
      path: ["server", "config.yaml"],
      read: () => config ? redactDocuments(JSON.stringify(config)) : "",
    },
    {
      path: ["cluster", "audit.jsonl"],
      read: (signal) => audit ? lastEvents(audit, cluster, signal) : "",
    },
    ...stateFiles(state, { cluster, machines }, decompressor, sources.policy),
    ...ofMachines.sort(([a], [b]) => a - b).map(([, piece]) => piece),
  ];
}

async function lastEvents(audit: AuditLog, cluster: string, signal: AbortSignal): Promise<string> {
  const lines: string[] = [];
  for await (const { line } of searchLog(audit, { cluster, isDescending: true }, signal)) {
    if (lines.push(`${line}\n`) === AUDIT_EVENTS) break;
  }
  return lines.reverse().join("");
}
