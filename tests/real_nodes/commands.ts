// SPDX-License-Identifier: AGPL-3.0-or-later

/** The commands with which a user changes the cluster. @module */

import { findKubelets } from "../../lab/node/programs.ts";
import { formatError } from "../../lib/base/errors.ts";
import { type RealCluster, TALOS, WORKERS } from "./cluster.ts";

/** A command of `batuta ctl` that waits for its rollout. */
export interface Command {
  readonly args: readonly string[];
  readonly input?: string;
}

/** How a command has ended. */
export interface Ending {
  readonly hasSucceeded: boolean;
  readonly output: string;
  /** Its duration, and the estimate of its plan. */
  readonly timing: string;
}

/** The targets of a patch. */
export const SCOPES = {
  cluster: { flags: [], machines: 1 + WORKERS.length },
  workers: { flags: ["--set=workers"], machines: WORKERS.length },
  "control plane": { flags: ["--set=control-planes"], machines: 1 },
  "one worker": { flags: [`--machine=${WORKERS.at(-1)?.uuid}`], machines: 1 },
} as const;

/** A config patch. */
export interface Patch {
  readonly name: string;
  readonly patch: string;
  /** The workers by default. */
  readonly scope?: keyof typeof SCOPES;
}

/** Creates a patch. */
export function createPatch({ name, patch, scope = "workers" }: Patch): Command {
  const args = ["patch", "create", name, "-c", "lab", "-f", "-", "--yes", "--wait"];
  return { args: [...args, ...SCOPES[scope].flags], input: patch };
}

/** The version to which a test upgrades. */
export async function nextVersion(part: "talos" | "kubernetes"): Promise<string> {
  if (part === "talos") return TALOS.to;
  const [, next] = (await findKubelets()).keys();
  if (next === undefined) throw new Error("A Kubernetes upgrade needs two kubelets on PATH");
  return next;
}

/** Runs a command to its end. */
export async function runCommand({ ctl }: RealCluster, { args, input }: Command): Promise<Ending> {
  const startMs = performance.now();
  const ending = await ctl(args, input).then(
    (output) => ({ hasSucceeded: true, output }),
    (error) => ({ hasSucceeded: false, output: String(error.output ?? formatError(error)) }),
  );
  const seconds = Math.round((performance.now() - startMs) / 1000);
  const [, estimate = "no estimate"] = /rollout in lab takes ([^,.]+)/.exec(ending.output) ?? [];
  return { ...ending, timing: `${seconds} s (plan: ${estimate})` };
}

/** The same command with the risks that its refusal has named. */
export function acceptingRisks(command: Command, { output }: Ending): Command {
  const risks = new Set(output.match(/\blab-[0-9a-f]{10}\b/g));
  return { ...command, args: [...command.args, ...[...risks].map((id) => `--accept-risk=${id}`)] };
}
