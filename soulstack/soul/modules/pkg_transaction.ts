// SPDX-License-Identifier: AGPL-3.0-or-later

/** Runs and simulates the commands of `core.pkg`, and checks which packages they remove. @module */

import type { PackageTool } from "../backends/package_tool.ts";
import { failure, unpredictable } from "../host/failure.ts";
import { describeExit, type Host, runChecked, runUnchecked } from "../host/host.ts";
import type { Step } from "../host/plan.ts";

/** Runs a command that changes packages. Completes a transaction first that a crash has left. */
async function transact(
  host: Host,
  tool: PackageTool,
  command: readonly string[],
): Promise<string> {
  const exit = await runUnchecked(host, command, tool.options);
  if (exit.code === 0) return exit.stdout;
  const repair = tool.repairFor?.(exit);
  if (repair === undefined) throw failure("program_failed", describeExit(command[0], exit));
  await runChecked(host, repair, tool.options);
  host.warnings.add(`An interrupted transaction was completed with "${repair.join(" ")}"`);
  return await runChecked(host, command, tool.options);
}

/** Returns the step for a command. It warns if packages other than the `named` are removed. */
export function packageStep(
  host: Host,
  tool: PackageTool,
  summary: string,
  command: readonly string[],
  named: readonly string[] = [],
): Step {
  const noteRemovals = (output: string) => {
    const removed = tool.listRemoved(output);
    for (const name of host.isDryRun ? removed : []) host.memory.subjects.add(`package "${name}"`);
    if (removed.every((name) => named.includes(name))) return;
    host.warnings.add(
      `These packages are removed${named.length > 0 ? " together" : ""}: ${removed.join(", ")}`,
    );
  };
  return {
    summary,
    needsRoot: true,
    hasSideEffects: true,
    mustFinish: true,
    act: async () => noteRemovals(await transact(host, tool, command)),
    async foresee() {
      const exit = await tool.simulate(command);
      if (exit.code === 0) return noteRemovals(exit.stdout);
      throw unpredictable(
        `This task would fail with the currently installed packages and package lists: ${
          describeExit(command[0], exit)
        }`,
      );
    },
  };
}

/** Fails if the command that removes `names` would also remove packages that depend on them. */
export async function refuseDependents(
  host: Host,
  tool: PackageTool,
  command: readonly string[],
  names: readonly string[],
): Promise<void> {
  const exit = await tool.simulate(command);
  if (exit.code !== 0) {
    const message = `Cannot tell which packages depend on ${names.join(", ")}: ${
      describeExit(command[0], exit)
    }`;
    throw host.isDryRun ? unpredictable(message) : failure("program_failed", message);
  }
  const withoutArch = (name: string) => name.replace(/:.*/, "");
  const named = new Set(names.map(withoutArch));
  // In a dry run, the packages that earlier tasks would remove are still installed.
  const dependents = (tool.listDependents ?? tool.listRemoved)(exit.stdout).filter((name) =>
    !named.has(withoutArch(name)) &&
    !(host.isDryRun && host.memory.subjects.has(`package "${name}"`))
  );
  if (dependents.length === 0) return;
  throw failure(
    "in_use",
    `Cannot remove ${names.join(", ")}: other packages depend on it (${
      dependents.join(", ")
    }); list them too, or set allow_remove`,
  );
}
