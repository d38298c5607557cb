// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reads the end of a failing component's log from a machine, without secrets. @module */

import { codeOf } from "../../../lib/base/errors.ts";
import { maskValues } from "../../../lib/lang/secret_references.ts";
import type { TalosApi } from "../../../talos/api.ts";
import { secretsOfConfig } from "../../../talos/config/redact.ts";
import type { LogCalls } from "../../../talos/logs.ts";
import type { TalosTarget } from "../../../talos/target.ts";
import { isStaticPod, type Sample } from "./crash_loops.ts";
import { type Excerpt, excerptOf } from "./log_excerpt.ts";

/** The calls that read a log. */
export interface LogPorts {
  readonly talos: LogCalls & Pick<TalosApi, "readConfiguration">;
  readonly redactLogLine: (machine: string, line: string) => string;
}

interface Failing extends Pick<Sample, "findings" | "pods"> {
  /** A Talos service or a static pod; empty if none is to blame. */
  readonly component: string;
  readonly node: string;
  readonly hasExited: boolean;
}

/** A failure must be reported even if a call to the broken machine fails. */
export function orNothing<T>(call: Promise<T>, signal: AbortSignal): Promise<T | undefined> {
  return call.catch((error) => {
    if (signal.aborted || codeOf(error) === undefined) throw error;
    return undefined;
  });
}

/** Nothing is returned without the running configuration, whose secrets must be masked. */
export async function readExcerpt(
  { talos, redactLogLine }: LogPorts,
  target: TalosTarget,
  { component, node, pods, findings, hasExited }: Failing,
  signal: AbortSignal,
): Promise<Excerpt | undefined> {
  if (component === "") return undefined;
  const read = (source: Parameters<LogCalls["readLog"]>[1]) =>
    orNothing(talos.readLog(target, source, { signal }), signal);
  const pod = { pod: component, node };
  const containerId = pods.find(({ name }) => name === component)?.status?.exitedContainer;
  // The kubelet may have removed that container since its last report.
  const lines = isStaticPod(component)
    ? await read({ ...pod, containerId }) ?? await read(pod)
    : await read({ service: component });
  if (!lines?.length) return undefined;
  const config = await orNothing(talos.readConfiguration(target, { signal }), signal);
  if (config === undefined) return undefined;
  const secrets = secretsOfConfig(config);
  // Other controllers may have been failing all along.
  const controller = findings.find(({ check }) => check === "controllers")?.item;
  const own = lines.filter((line) => line.includes(`"controller": "${controller}"`));
  return excerptOf(own.length > 0 ? own : lines, {
    hasExited,
    mask: (line) => redactLogLine(target.machineId, maskValues(line, secrets)),
  });
}
