// SPDX-License-Identifier: AGPL-3.0-or-later

import { create, toBinary } from "@bufbuild/protobuf";
import { deepStrictEqual, rejects, strictEqual } from "node:assert/strict";
import { EventEmitter, on } from "node:events";
import { CodedError } from "../lib/base/errors.ts";
import { nextTick } from "../lib/base/tick.ts";
import { EventType } from "../proto/gen/cosi/resource_pb.ts";
import { DiagnosticSpecSchema } from "../proto/gen/talos/resource/runtime_pb.ts";
import { readMachineEvidence } from "./outcomes.ts";

const DIAGNOSTICS = "Diagnostics.runtime.talos.dev";
const WATCHED_MS = 600_000;

/** A worker without resources, whose connection can fall silent. It lacks the type of taints. */
function startMachine() {
  const events = new EventEmitter().setMaxListeners(0);
  const machine = { calls: [] as string[], isSilent: false, neverLists: "" };
  const answer = (call: string): void => {
    machine.calls.push(call);
    if (machine.isSilent) throw new CodedError("deadlineExceeded", "no answer");
  };
  const state = {
    get: () => Promise.resolve().then(() => (answer("get"), {})),
    async *watch({ type }: { type: string }, { signal }: { signal: AbortSignal }) {
      machine.calls.push("watch");
      if (type.startsWith("NodeTaintSpecs")) {
        throw new CodedError("permissionDenied", "resource type is not supported");
      }
      const changes = on(events, type, { signal, close: ["end"] });
      if (type !== machine.neverLists) yield { event: [{ eventType: EventType.BOOTSTRAPPED }] };
      for await (const event of changes) yield { event };
    },
  };
  const logs = async function* () {
    answer("logs");
    yield* [];
  };
  // The cast is safe: the code under test calls only the methods above.
  const session = { state, machine: { logs } } as never;
  const send = async (name: string, ...event: unknown[]): Promise<void> => {
    events.emit(name, ...event);
    await nextTick();
  };
  const read = async (maxAgeMs: number, timeoutMs = 60_000): Promise<string[] | undefined> =>
    (await readMachineEvidence(session, false, { timeoutMs }, { outcomes: "after", maxAgeMs }))
      .outcomes?.diagnostics.map(({ id }) => id);
  return Object.assign(machine, { read, send, [Symbol.asyncDispose]: () => send("end") });
}

function diagnostic(eventType: EventType) {
  const protoSpec = toBinary(DiagnosticSpecSchema, create(DiagnosticSpecSchema));
  return { eventType, resource: { metadata: { id: "csr" }, spec: { protoSpec } } };
}

Deno.test("watches follow a machine, and only a fresh read costs one call", async () => {
  await using machine = startMachine();
  deepStrictEqual(await machine.read(0), []);
  machine.calls.length = 0;
  await machine.send(DIAGNOSTICS, diagnostic(EventType.CREATED));
  deepStrictEqual(await machine.read(WATCHED_MS), ["csr"]);
  await machine.send(DIAGNOSTICS, diagnostic(EventType.DESTROYED));
  deepStrictEqual([await machine.read(WATCHED_MS), machine.calls], [[], []]);
  await machine.read(0);
  deepStrictEqual(machine.calls, ["logs"]);
});

Deno.test("a silent connection fails a fresh read, and its watches count no longer", async () => {
  await using machine = startMachine();
  await machine.read(0);
  machine.isSilent = true;
  await rejects(machine.read(0), /no answer/);
  await rejects(machine.read(WATCHED_MS), /no answer/);
});

Deno.test("a watch that is broken or has not listed yet gives no evidence", async () => {
  await using machine = startMachine();
  await machine.read(0);
  machine.neverLists = DIAGNOSTICS;
  await machine.send(DIAGNOSTICS, { eventType: EventType.ERRORED });
  await rejects(machine.read(WATCHED_MS, 20), /has not listed/);
  machine.neverLists = "";
  strictEqual((await machine.read(WATCHED_MS))?.length, 0);
});
