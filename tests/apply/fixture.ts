// SPDX-License-Identifier: AGPL-3.0-or-later

/** An emulated cluster without a server, its rendered files, and `batuta apply` as a process. @module */

import assert from "node:assert/strict";
import { join } from "node:path";
import { asText, asTree, type Tree, valueAt } from "../../adapters/kubernetes/objects.ts";
import { withoutRoleTaint } from "../../lab/kubernetes/node_specs.ts";
import type { EmulatedMachine } from "../../lab/machine.ts";
import { paceAt } from "../../lab/machine_core.ts";
import {
  type StandaloneCluster,
  type StandaloneOptions,
  startStandaloneCluster,
} from "../../lab/standalone.ts";
import type { ClusterWorld } from "../../lab/world.ts";
import { applyPatches } from "../../talos/config/patch/patch.ts";
import { endChild } from "../support/child_process.ts";
import { BATUTA, type Program } from "../support/program.ts";

/** Changes a text: a config patch, or a function. */
export type Edit = string | ((text: string, machine: EmulatedMachine) => string);

/** Patches only the files of workers. */
export function ofWorkers(patch: string): Edit {
  return (text, machine) => machine.view().isControlPlane ? text : applyPatches(text, [patch]);
}

/** A command that has ended. */
export interface Outcome {
  readonly code: number;
  /** Both streams. */
  readonly output: string;
}

/** A command that runs. */
export interface Run extends AsyncDisposable {
  readonly child: Deno.ChildProcess;
  readonly ended: Promise<Outcome>;
  output(): string;
}

/** The cluster and the files of its administrator. */
export interface ApplySite extends AsyncDisposable {
  readonly cluster: StandaloneCluster;
  readonly machines: readonly EmulatedMachine[];
  readonly kubernetes: ClusterWorld;
  /** A temporary folder, which has the two below. */
  readonly root: string;
  readonly talosconfig: string;
  /** The folder of the rendered files. */
  readonly rendered: string;
  /** Renders the first configurations again, with these edits. */
  render(...edits: Edit[]): void;
  fileOf(machine: EmulatedMachine): string;
  /** Starts `batuta COMMAND --talosconfig … --config …` with further arguments. */
  start(command: "apply" | "check", ...args: string[]): Run;
  /** Runs `batuta apply --yes`, and asserts its exit code. Returns the output. */
  apply(code: number, ...args: string[]): Promise<string>;
  /** How often each machine has received this call. */
  count(call: string): number[];
  /** How often each machine has booted again. */
  reboots(): number[];
  /** The cordons, taints and annotations on the Nodes, and the holder of the Lease. */
  leftovers(): string[];
  /** Asserts that each machine runs and stores its file byte for byte, and that nothing is left. */
  assertConverged(): void;
}

/**
 * Starts one control plane and two workers, unless the options say otherwise.
 *
 * @param program The command that runs `batuta`.
 */
export async function startApplySite(
  options: StandaloneOptions = {},
  program: Program = BATUTA,
): Promise<ApplySite> {
  await using cleanup = new AsyncDisposableStack();
  const root = cleanup.adopt(
    await Deno.makeTempDir(),
    (path) => Deno.remove(path, { recursive: true }),
  );
  const cluster = cleanup.use(
    await startStandaloneCluster({ workers: 2, pace: paceAt(100), ...options }),
  );
  const { machines } = cluster;
  const [kubernetes] = cluster.world.clusters().values();
  assert.ok(kubernetes);
  const [talosconfig, rendered] = [join(root, "talosconfig"), join(root, "clusterconfig")];
  Deno.writeTextFileSync(talosconfig, cluster.talosconfig);
  Deno.mkdirSync(rendered);
  const originals = new Map(machines.map((machine) => {
    const path = join(rendered, `${cluster.name}-${machine.view().hostname}.yaml`);
    return [machine, { path, text: machine.config ?? "" }];
  }));
  const boots = machines.map((machine) => {
    const ids = new Set([machine.bootId]);
    cleanup.defer(machine.onChange(() => void ids.add(machine.bootId)));
    return ids;
  });
  const render = (...edits: Edit[]): void => {
    for (const [machine, { path, text }] of originals) {
      const apply = (before: string, edit: Edit): string =>
        typeof edit === "string" ? applyPatches(before, [edit]) : edit(before, machine);
      Deno.writeTextFileSync(path, edits.reduce(apply, text));
    }
  };
  render();
  const owned = cleanup.move();
  const site: ApplySite = {
    cluster,
    machines,
    kubernetes,
    root,
    talosconfig,
    rendered,
    render,
    fileOf: (machine) => Deno.readTextFileSync(originals.get(machine)?.path ?? ""),
    start: (command, ...args) =>
      owned.use(
        startRun(program, [command, "--talosconfig", talosconfig, "--config", rendered, ...args]),
      ),
    async apply(code, ...args) {
      const outcome = await site.start("apply", "--yes", ...args).ended;
      assert.equal(outcome.code, code, outcome.output);
      return outcome.output;
    },
    count: (call) => machines.map(({ calls }) => calls.get(call) ?? 0),
    reboots: () => boots.map((ids) => [...ids].filter(Boolean).length - 1),
    leftovers: () => listLeftovers(kubernetes),
    assertConverged() {
      for (const machine of machines) {
        const { hostname } = machine.view();
        assert.ok(machine.config === site.fileOf(machine), `${hostname} does not run its file`);
        assert.ok(machine.disk.config === machine.config, `${hostname} does not store its file`);
      }
      assert.deepEqual(site.leftovers(), []);
    },
    [Symbol.asyncDispose]: () => owned.disposeAsync(),
  };
  return site;
}

function listLeftovers({ nodes, objects }: ClusterWorld): string[] {
  const holderOf = (lease: Tree): string => asText(valueAt(lease, "spec", "holderIdentity"));
  return [
    ...nodes.list().flatMap(({ spec, unschedulable, metadata, annotations }) =>
      [
        ...unschedulable ? ["cordon"] : [],
        ...withoutRoleTaint(metadata.taints).map(({ key }) => key),
        ...Object.keys(asTree(annotations)),
      ].map((each) => `${spec.name}: ${each}`)
    ),
    ...objects.list("Lease").map(holderOf).filter(Boolean).map((holder) => `Lease: ${holder}`),
  ];
}

function startRun([program, ...first]: Program, args: readonly string[]): Run {
  const child = new Deno.Command(program, {
    args: [...first, ...args],
    stdin: "null",
    stdout: "piped",
    stderr: "piped",
  })
    .spawn();
  let output = "";
  const read = async (stream: typeof child.stdout): Promise<void> => {
    for await (const text of stream.pipeThrough(new TextDecoderStream())) output += text;
  };
  const ended = Promise.all([child.status, read(child.stdout), read(child.stderr)])
    .then(([{ code }]) => ({ code, output }));
  return {
    child,
    ended,
    output: () => output,
    [Symbol.asyncDispose]: async () => void await Promise.all([endChild(child, "SIGKILL"), ended]),
  };
}
