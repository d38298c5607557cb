// SPDX-License-Identifier: AGPL-3.0-or-later

import { rejects, strictEqual } from "node:assert/strict";
import { create, toBinary } from "@bufbuild/protobuf";
import { codeOf } from "../../lib/base/errors.ts";
import { openState } from "../../lib/cosi/state/core.ts";
import { openMemoryStore } from "../../lib/cosi/store/memory.ts";
import { Code as ErrorKind } from "../../proto/gen/talos/common_pb.ts";
import {
  MachineStatusEvent_MachineStage as Stage,
  MachineStatusEventSchema,
  SequenceEventSchema,
} from "../../proto/gen/talos/machine_pb.ts";
import {
  ANNOTATION_LAST_FAILURE,
  ANNOTATION_VOLUME_FAILURE,
  LABEL_MACHINE_ADDRESS,
} from "../../resources/labels.ts";
import { Machine, MachineStatusSnapshot } from "../../resources/machine/machine.ts";
import { createMachineReports } from "./reports.ts";
import { peekResource, putResource } from "../../lib/cosi/typed.ts";

const ID = "1d4f0c6e-0000-4000-8000-000000000001";
const ADDRESS = "fdae::2";

async function startFixture() {
  const state = await openState({ store: openMemoryStore() });
  await putResource(state, Machine, {
    id: ID,
    spec: {},
    labels: { [LABEL_MACHINE_ADDRESS]: ADDRESS },
  });
  const stored = new Set<string>();
  const store = { isFull: false };
  const reports = createMachineReports(state, {
    hasEvent: (_machine, id) => Promise.resolve(stored.has(id)),
    putEvent: (_machine, id) => {
      if (store.isFull) return Promise.reject(new Error("disk full"));
      stored.add(id);
      return Promise.resolve();
    },
    putLogLines: () => Promise.resolve(),
  });
  return {
    reports,
    store,
    publish: (id: string, stage: Stage) =>
      reports.publish(ADDRESS, {
        id,
        typeUrl: "type.googleapis.com/machine.MachineStatusEvent",
        value: toBinary(MachineStatusEventSchema, create(MachineStatusEventSchema, { stage })),
      }),
    snapshot: () => peekResource(state, MachineStatusSnapshot, ID),
    stage: () => peekResource(state, MachineStatusSnapshot, ID)?.spec.machineStatus?.stage,
    [Symbol.asyncDispose]: () => state.close(),
  };
}

Deno.test("an event that is delivered again does not bring an old status back", async () => {
  await using fixture = await startFixture();
  await fixture.publish("1", Stage.MAINTENANCE);
  await fixture.publish("2", Stage.RUNNING);
  await fixture.publish("1", Stage.MAINTENANCE);
  strictEqual(fixture.stage(), Stage.RUNNING);
});

Deno.test("an event that could not be stored is processed again when it is redelivered", async () => {
  await using fixture = await startFixture();
  await fixture.publish("1", Stage.MAINTENANCE);
  fixture.store.isFull = true;
  await rejects(fixture.publish("2", Stage.RUNNING));
  fixture.store.isFull = false;
  await fixture.publish("2", Stage.RUNNING);
  strictEqual(fixture.stage(), Stage.RUNNING);
});

Deno.test("an event from an address that belongs to no machine is refused", async () => {
  await using fixture = await startFixture();
  const event = { id: "1", typeUrl: "", value: new Uint8Array() };
  await rejects(
    fixture.reports.publish("fdae::3", event),
    (error) => codeOf(error) === "permissionDenied",
  );
});

Deno.test("a failed system volume is kept until it opens or the boot ends", async () => {
  await using fixture = await startFixture();
  const failure = () => fixture.snapshot()?.metadata.annotations[ANNOTATION_VOLUME_FAILURE];
  const log = (volume: string, phase: string, error?: string) => {
    const msg = `[talos] volume status ${JSON.stringify({ volume, phase, error })}\n`;
    return fixture.reports.append(ID, [JSON.stringify({ msg }), "[talos] volume status {STATE"]);
  };
  await fixture.publish("1", Stage.MAINTENANCE);
  await Promise.all([
    fixture.publish("2", Stage.BOOTING),
    log("STATE", "failed -> failed", "1 error occurred:\n\t* invalid token\n\n"),
  ]);
  await log("EPHEMERAL", "waiting -> ready");
  await log("u-STATE", "waiting -> failed", "no disks matched");
  strictEqual(fixture.stage(), Stage.BOOTING);
  strictEqual(failure(), "STATE: 1 error occurred: * invalid token");
  await log("STATE", "failed -> ready");
  strictEqual(failure(), undefined);
  await log("EPHEMERAL", "waiting -> failed", "no space");
  await fixture.publish("3", Stage.BOOTING);
  strictEqual(failure(), "EPHEMERAL: no space");
  await fixture.publish("4", Stage.REBOOTING);
  strictEqual(failure(), undefined);
});

Deno.test("a machine's reported failure is kept until it reaches the running stage", async () => {
  await using fixture = await startFixture();
  const failure = () => fixture.snapshot()?.metadata.annotations[ANNOTATION_LAST_FAILURE];
  const sequence = (id: string, code: ErrorKind, message: string) =>
    fixture.reports.publish(ADDRESS, {
      id,
      typeUrl: "type.googleapis.com/machine.SequenceEvent",
      value: toBinary(
        SequenceEventSchema,
        create(SequenceEventSchema, { sequence: "install", error: { code, message } }),
      ),
    });
  await sequence("1", ErrorKind.FATAL, "no image at https://a.example/?jointoken=secret");
  await sequence("2", ErrorKind.LOCKED, "sequence not started: locked");
  await fixture.publish("3", Stage.MAINTENANCE);
  strictEqual(failure(), "install: no image at https://a.example/?jointoken=REDACTED");
  strictEqual(fixture.stage(), Stage.MAINTENANCE);
  await fixture.publish("4", Stage.RUNNING);
  strictEqual(failure(), undefined);
});
