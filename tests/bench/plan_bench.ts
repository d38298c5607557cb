// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Measures how long the server takes to plan large cluster templates, and checks that syncing
 * unchanged templates writes nothing.
 *
 * A real cluster of two emulated machines is created. The controllers are then stopped, and the
 * worker's resources are copied under other UUIDs.
 *
 * @module
 */

import { Buffer } from "node:buffer";
import process from "node:process";
import { applyChanges, planChanges } from "../../cli/ctl/plan/change_set.ts";
import type { StateCore } from "../../lib/cosi/state/core.ts";
import { RawResource } from "../../lib/cosi/state/raw_resource.ts";
import type { Change } from "../../proto/gen/batuta/preview_pb.ts";
import { MachineJoinConfig } from "../../resources/link/join_config.ts";
import { changeMessageOf } from "../../resources/templates/change_messages.ts";
import { planSync } from "../../resources/templates/change_set.ts";
import { readExisting, TEMPLATE_TYPES } from "../../resources/templates/existing.ts";
import { loadTemplate } from "../../resources/templates/load.ts";
import { type Site, startPipeline } from "../gitops/site.ts";
import { TALOS_VERSION } from "../support/server_process.ts";
import { median, report, sized } from "./figures.ts";

const [MACHINES, CLUSTERS, ROUNDS] = [sized(200, 10), sized(200, 5), sized(3, 1)];

/** A template with a patch for the cluster, and another for each machine. */
function templateOf(name: string, [plane, ...workers]: readonly string[], maxPods = 110): string {
  const patch = (name: string, machine: object) => [{ name, inline: { machine } }];
  return [
    {
      kind: "Cluster",
      name,
      talos: { version: `v${TALOS_VERSION}` },
      kubernetes: { version: "v1.34.1" },
      patches: patch("pods", { kubelet: { extraConfig: { maxPods } } }),
    },
    { kind: "ControlPlane", machines: [plane] },
    { kind: "Workers", machines: workers },
    ...[plane, ...workers].map((id) => ({
      kind: "Machine",
      name: id,
      patches: patch("rack", { nodeLabels: { id } }),
    })),
  ].map((document) => JSON.stringify(document)).join("\n---\n");
}

/** Does the client's part of a sync: parses the template and compares it with the server. */
async function changesOf({ admin }: Site, text: string): Promise<Change[]> {
  const template = await loadTemplate({ file: "template.yaml", text });
  return planSync(template, await readExisting(admin.state, template)).changes.map(changeMessageOf);
}

function uuidsOf(group: number, length: number): string[] {
  const prefix = `ffffffff-${String(group).padStart(4, "0")}-4000-8000-`;
  return Array.from({ length }, (_, at) => prefix + String(at).padStart(12, "0"));
}

function resourcesOf(state: StateCore, machine: string): RawResource[] {
  return state.kinds().flatMap((kind) => state.snapshot(kind))
    .filter(({ metadata }) => metadata.id.includes(machine));
}

/** All UUIDs have the same length, so the protobuf messages need not be decoded. */
async function copy(state: StateCore, sample: RawResource[], from: string, ids: string[]) {
  for (const id of ids) {
    for (const { wire } of sample) {
      const text = Buffer.from(wire).toString("latin1").replaceAll(from, id);
      const { metadata, protoSpec, yamlSpec } = RawResource.fromWire(Buffer.from(text, "latin1"));
      await state.create({ metadata, protoSpec, yamlSpec }, { owner: metadata.owner });
    }
  }
}

/** Reports the median time of the work, and the CPU time of the client and the server together. */
async function measure(name: string, rounds: number, work: () => Promise<unknown>): Promise<void> {
  const runs = await Array.fromAsync({ length: rounds }, async () => {
    const [startMs, start] = [performance.now(), process.cpuUsage()];
    await work();
    const { user, system } = process.cpuUsage(start);
    return { wall: (performance.now() - startMs) / 1000, cpu: (user + system) / 1e6 };
  });
  report(name, median(runs.map(({ wall }) => wall)), "s");
  report(`${name}: CPU`, median(runs.map(({ cpu }) => cpu)), "s");
}

function measurePlan(site: Site, name: string, text: string, effect: RegExp): Promise<void> {
  return measure(`plan of a template with ${MACHINES} machines, ${name}`, ROUNDS, async () => {
    const { preview } = await planChanges(site.admin.channel, await changesOf(site, text));
    const words = [...preview?.problems ?? [], ...preview?.actions ?? []].map(({ text }) => text);
    if (preview?.complete !== true || preview.problems.length > 0 || !effect.test(words.join())) {
      throw new Error(`The plan is incomplete or wrong: ${words.join("\n")}`);
    }
  });
}

/** Syncs the templates twice, and counts the resources that the second sync writes. */
async function measureNoOp(site: Site): Promise<void> {
  const { admin: { channel }, server: { state } } = site;
  const texts = Array.from(
    { length: CLUSTERS },
    (_, at) => templateOf(`c${at}`, uuidsOf(at + 3, 5)),
  );
  const sync = async () =>
    applyChanges(channel, (await Array.fromAsync(texts, (text) => changesOf(site, text))).flat());
  await sync();
  const all = () => new Set(TEMPLATE_TYPES.flatMap((type) => state.snapshot(type)));
  const before = all();
  const name = `sync of ${CLUSTERS} unchanged templates with 5 machines each`;
  await measure(name, 1, sync);
  const written = before.symmetricDifference(all()).size;
  if (written > 0) throw new Error(`A sync without changes wrote ${written} resources`);
  report(`${name}: writes`, written, "resources");
}

await using cleanup = new AsyncDisposableStack();
const site = await startPipeline(cleanup);
const { server: { state, stopControllers }, admin: { channel }, plane, worker } = site;
await site.until("the worker is known", () => state.snapshot(MachineJoinConfig).length === 2);
const free = resourcesOf(state, worker.uuid);
await applyChanges(channel, await changesOf(site, templateOf("big", [plane.uuid, worker.uuid])));
await site.settle();
await stopControllers();
const [members, spares] = [uuidsOf(1, MACHINES - 2), uuidsOf(2, MACHINES)];
await copy(state, resourcesOf(state, worker.uuid), worker.uuid, members);
await copy(state, free, worker.uuid, spares);
const running = [plane.uuid, worker.uuid, ...members];
await applyChanges(channel, await changesOf(site, templateOf("big", running)));

const workers = new RegExp(`${MACHINES - 1} machines`);
await measurePlan(site, "a new cluster", templateOf("new", spares), workers);
await measurePlan(site, "every configuration changes", templateOf("big", running, 200), workers);
await measurePlan(site, "nothing changes", templateOf("big", running), /^$/);
await measureNoOp(site);
