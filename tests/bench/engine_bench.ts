// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Measures the reconcile throughput of the controller engine for new, unchanged and changed
 * resources.
 *
 * It runs one controller with two inputs on an in-memory state. CPU time is reported too, because a
 * busy host lowers the rate.
 *
 * @module
 */

import process from "node:process";
import { create, type MessageInitShape, toBinary } from "@bufbuild/protobuf";
import { monitorEventLoopDelay } from "node:perf_hooks";
import { systemClock } from "../../lib/base/clock.ts";
import { defineController } from "../../lib/cosi/controller.ts";
import { one } from "../../lib/cosi/inputs.ts";
import type { Plan } from "../../lib/cosi/plan.ts";
import type { ResourceType } from "../../lib/cosi/resource.ts";
import { type Runtime, startRuntime } from "../../lib/cosi/engine/runtime.ts";
import { Extra, Source, Target } from "../../lib/cosi/engine/testing_types.ts";
import { openState, type StateCore } from "../../lib/cosi/state/core.ts";
import { openMemoryStore } from "../../lib/cosi/store/memory.ts";
import { newMetadata } from "../../lib/cosi/typed.ts";
import { report, sized } from "./figures.ts";

const ITEMS = sized(20_000, 5000);
/** The number of inputs that are changed per event loop iteration. */
const BURST = 200;

const CONTROLLER = defineController({
  name: "bench.CopyController",
  primary: Source,
  inputs: { extra: one(Extra) },
  output: Target,
  plan: ({ metadata }, { extra }): Plan<typeof Target> => ({
    kind: "write",
    spec: { linkId: metadata.id, nodeSubnet: extra?.spec.lastEndpoint ?? "" },
  }),
});

function turn(): Promise<void> {
  return systemClock.sleep(0);
}

async function untilIdle(runtime: Runtime): Promise<void> {
  // An event is delivered in a later event loop iteration than its write.
  await turn();
  while (!runtime.isIdle) await turn();
}

/** Measures work on all items. */
async function measure(what: string, work: () => Promise<void>): Promise<void> {
  const cpu = process.cpuUsage();
  const startMs = performance.now();
  await work();
  const seconds = (performance.now() - startMs) / 1000;
  const { user, system } = process.cpuUsage(cpu);
  report(`items ${what}`, ITEMS / seconds, "/s");
  report(`CPU time of an item ${what}`, (user + system) / ITEMS, "µs");
}

async function put<T extends ResourceType>(
  state: StateCore,
  { namespace, type, schema }: T,
  id: string,
  spec: MessageInitShape<T["schema"]>,
): Promise<void> {
  const stored = state.peek({ namespace, type, id });
  const protoSpec = toBinary(schema, create(schema, spec));
  if (stored !== undefined) {
    await state.update({ metadata: stored.metadata, protoSpec, yamlSpec: "" });
    return;
  }
  const metadata = newMetadata({ namespace, type }, id);
  await state.create({ metadata, protoSpec, yamlSpec: "" });
}

const state = await openState({ store: openMemoryStore() });
for (let at = 0; at < ITEMS; at++) {
  await put(state, Source, `m${at}`, {});
  await put(state, Extra, `m${at}`, {});
}
const delays = monitorEventLoopDelay({ resolution: 1 });
delays.enable();
const runtime = startRuntime({ state, controllers: [CONTROLLER] });
await measure("made anew", async () => {
  await runtime.ready;
  await untilIdle(runtime);
});
await measure("looked at without a change", async () => {
  await runtime.resync();
  await untilIdle(runtime);
});
await measure("changed", async () => {
  for (let at = 0; at < ITEMS; at++) {
    await put(state, Extra, `m${at}`, { lastEndpoint: "changed" });
    if (at % BURST === 0) await turn();
  }
  await untilIdle(runtime);
});
delays.disable();
report("p99 main-thread stall", delays.percentile(99) / 1e6, "ms");
await runtime.stop();
await state.close();
