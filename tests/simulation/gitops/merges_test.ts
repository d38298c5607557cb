// SPDX-License-Identifier: AGPL-3.0-or-later

/** After random commits, reverts and changes by hand, a merge does exactly what its plan showed. @module */

import { deepStrictEqual, ok, strictEqual } from "node:assert/strict";
import { commitOf } from "../../../adapters/git/testing_checkout.ts";
import type { PlanSummary } from "../../../cli/ctl/plan/summary.ts";
import { seededRandom } from "../../../lib/base/testing_random.ts";
import { seeds } from "../../../lib/base/testing_seed.ts";
import { ClusterMachineStatus } from "../../../resources/cluster/cluster_machine.ts";
import { ClusterTemplateRecord } from "../../../resources/cluster/handover.ts";
import { ConfigPatch } from "../../../resources/config/config_patch.ts";
import { GitSourceStatus } from "../../../resources/git_sources/git_source_status.ts";
import { keyOf, TEMPLATE_TYPES } from "../../../resources/templates/existing.ts";
import { startWithSpares, VERSIONS } from "../lifecycle/new_clusters.ts";
import { NEXT } from "../rollouts/operations.ts";
import type { Fixture } from "../world/fixture.ts";
import { MINUTE_MS } from "../world/site.ts";
import { type Files, planOf } from "./work_tree.ts";

/** A cluster as the repository has it. Each has a control plane and a possible worker of its own. */
interface Declared {
  talos: string;
  hasWorker: boolean;
  /** The value of each patch, by its name and in the order of the list. */
  patches: [string, string][];
}

type Repository = Record<"a" | "b", Declared>;

const MACHINES = { a: ["spare-1", "spare-2"], b: ["spare-3", "spare-4"] } as const;
const MERGES = 5;

function filesOf(fixture: Fixture, repository: Repository): Files {
  return Object.fromEntries((["a", "b"] as const).flatMap((name) => {
    const { talos, hasWorker, patches } = repository[name];
    const [plane, worker] = MACHINES[name].map((each) => fixture.machine(each).id);
    const template = `kind: Cluster\nname: ${name}\ntalos: {version: v${talos}}\n` +
      `kubernetes: {version: v${VERSIONS.kubernetes}}\n` +
      `patches: [${
        patches.map(([id]) => `{name: ${id}, file: ../patches/${name}-${id}.yaml}`)
      }]\n` +
      `---\nkind: ControlPlane\nmachines: [${plane}]\n` +
      `---\nkind: Workers\nmachines: [${hasWorker ? worker : ""}]\n`;
    return [
      [`clusters/${name}.yaml`, template],
      ...patches.map(([id, value]) => [
        `patches/${name}-${id}.yaml`,
        `machine: {nodeLabels: {${id}: ${value}}}`,
      ]),
    ];
  }));
}

function edit(repository: Repository, step: number, below: (count: number) => number): void {
  const cluster = repository[below(2) ? "a" : "b"];
  const { patches } = cluster;
  [
    () => patches.splice(below(patches.length + 1), 0, [`p${step}x${patches.length}`, "new"]),
    () => patches.splice(below(patches.length), 1),
    () => patches.slice(-1).forEach((patch) => patch[1] = `v${step}`),
    () => cluster.hasWorker = !cluster.hasWorker,
    () => repository.a.talos = repository.b.talos = NEXT.talos,
  ][below(5)]?.();
}

async function changeByHand(fixture: Fixture, step: number, below: (count: number) => number) {
  const ids = fixture.site.list(ConfigPatch).map(({ metadata }) => metadata.id)
    .filter((id) => id.includes("-cluster-"));
  const [id, text] = [ids[below(ids.length)], `machine: {nodeLabels: {hand: h${step}}}`];
  const commands = [
    `patch create hand${step} --cluster a --file FILE`,
    "cluster label b team=shop",
    ...id ? [`patch edit ${id} --file FILE`, `patch delete ${id}`] : [],
  ];
  await fixture.ctl(commands[below(commands.length)] ?? "", text);
}

/** The content of all that templates write. */
function readResources({ world }: Fixture): Map<string, string> {
  const types = TEMPLATE_TYPES.filter((type) => type !== ClusterTemplateRecord);
  return new Map(
    types.flatMap((type) => world.state.snapshot(type)).map(({ metadata, protoSpec }) => [
      keyOf(metadata),
      JSON.stringify([metadata.labels, protoSpec.toBase64()]),
    ]),
  );
}

async function settle({ site }: Fixture): Promise<void> {
  await site.pass(MINUTE_MS);
  const isDone = () =>
    site.list(ClusterMachineStatus).every(({ spec }) => spec.ready && spec.configUpToDate);
  await site.until("the machines are up to date", isDone, 60 * MINUTE_MS);
}

/** Approves only what the plan has announced. */
async function merge(fixture: Fixture, files: Files, plan: PlanSummary): Promise<void> {
  const { world } = fixture;
  world.head = commitOf(files);
  await fixture.attempt("source sync fleet");
  const status = () => world.get(GitSourceStatus, "fleet").spec;
  for (const { id } of status().held.flatMap(({ risks }) => risks)) {
    ok(plan.risks.some((risk) => risk.id === id), id);
    await fixture.ctl(`rollout approve ${id}`);
    await fixture.attempt("source sync fleet");
  }
  const { confirmation } = status();
  const isAnnounced = plan.warnings.some(({ message }) => message.includes("an Admin approves"));
  ok(!confirmation || isAnnounced || plan.risks.length > 0);
  if (confirmation) await fixture.ctl(`rollout approve source/fleet/${confirmation}`);
  await fixture.ctl("source sync fleet --wait --timeout 1h");
  await settle(fixture);
}

function machinesOf({ effects }: PlanSummary, impact: string): string[] {
  const named = effects.flatMap((each) => each.impact === impact ? each.machines : []);
  return [...new Set(named.map(({ id }) => id))].sort();
}

async function checkMerge(fixture: Fixture, files: Files): Promise<void> {
  const { calls } = fixture.site;
  const [before, first] = [readResources(fixture), calls.all.length];
  const plan = await planOf(fixture, files);
  deepStrictEqual([plan.refusals, plan.complete, readResources(fixture)], [[], true, before]);
  for (const id of machinesOf(plan, "data-loss")) fixture.losses.erasable.add(id);
  await merge(fixture, files, plan);
  fixture.losses.erasable.clear();

  const after = readResources(fixture);
  const written = [...new Set([...before.keys(), ...after.keys()])]
    .filter((key) => before.get(key) !== after.get(key))
    .map((key) =>
      `${key} ${!before.has(key) ? "created" : after.has(key) ? "updated" : "deleted"}`
    );
  const shown = plan.resources.map((each) => `${keyOf(each)} ${each.outcome}`);
  deepStrictEqual(written.sort(), shown.sort());
  const called = (action: string): string[] => [
    ...new Set(
      calls.all.slice(first).flatMap((call) => call.action === action ? call.machine.id : []),
    ),
  ];
  deepStrictEqual(called("wipe").sort(), machinesOf(plan, "data-loss"));
  const [reboots, restarts] = [machinesOf(plan, "reboot"), machinesOf(plan, "restart")];
  deepStrictEqual(called("reboot").filter((id) => !reboots.includes(id)), []);
  deepStrictEqual(called("configure").filter((id) => ![...reboots, ...restarts].includes(id)), []);
  const upgraded = called("install").filter((id) => before.keys().some((key) => key.endsWith(id)))
    .map((id) => MACHINES.a.some((name) => fixture.machine(name).id === id) ? "a" : "b");
  // A cluster that waits for an approval follows later.
  deepStrictEqual([...new Set(upgraded)].slice(0, plan.order?.length), plan.order);
  strictEqual((await planOf(fixture, files)).changed, false);
}

for (const seed of seeds(1, 12)) {
  Deno.test(`a merge does what its plan showed (BATUTA_SEED=${seed})`, async () => {
    const random = seededRandom(seed);
    const below = (count: number): number => Math.floor(random() * count);
    await using fixture = await startWithSpares(4);
    fixture.losses.judgesDrains = false;
    const start = (hasWorker: boolean): Declared => (
      { talos: VERSIONS.talos, hasWorker, patches: [["base", "first"]] }
    );
    const history: Repository[] = [{ a: start(true), b: start(false) }];
    const filesAt = (at: number) => filesOf(fixture, history.at(at) ?? history[0] as Repository);
    fixture.world.head = commitOf(filesAt(0));
    const settings = "--path clusters --interval 24h --soak 0s --wait";
    await fixture.ctl(`source create fleet https://git.example/fleet.git ${settings}`);
    await settle(fixture);
    for (let step = 0; step < MERGES; step++) {
      if (random() < 0.4) {
        await changeByHand(fixture, step, below);
        await settle(fixture);
      }
      const isRevert = history.length > 1 && random() < 0.3;
      const next = structuredClone(history.at(isRevert ? -2 : -1));
      ok(next);
      for (let count = isRevert ? 0 : 1 + below(2); count > 0; count--) edit(next, step, below);
      history.push(next);
      await checkMerge(fixture, filesAt(-1));
    }
  });
}
