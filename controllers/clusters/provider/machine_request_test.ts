// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, ok, strictEqual } from "node:assert/strict";
import { type Harness, startHarness } from "../../../lib/cosi/testing.ts";
import { MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import {
  ANNOTATION_JOIN_TRANSPORT,
  LABEL_INFRA_PROVIDER_ID,
  LABEL_MACHINE_REQUEST,
  LABEL_MACHINE_REQUEST_SET,
  LABEL_RELEASED,
} from "../../../resources/labels.ts";
import { ProviderJoinConfig } from "../../../resources/link/join_config.ts";
import { InfraMachineRegistration } from "../../../resources/provider/infra_machine.ts";
import {
  MachineRequest,
  MachineRequestSet,
  MachineRequestStatus,
} from "../../../resources/provider/machine_request.ts";
import { machineRequestController } from "./machine_request.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import { Link } from "../../../resources/link/link.ts";
import { registrationController } from "./registration.ts";
import { MachineRestoreCheck, RestoreCheck } from "../../../resources/backup/restore_check.ts";

const ORDER = { providerId: "p", talosVersion: "1.12.11" };
const SET = `Pool_${"x".repeat(70)}`;
const OF_SET = { [LABEL_MACHINE_REQUEST_SET]: SET };

async function running(harness: Harness): Promise<string[]> {
  await harness.settled();
  return (await harness.list(MachineRequest)).filter(({ metadata }) => metadata.phase === "running")
    .map(({ metadata }) => metadata.id);
}

/** Four requests, with a machine in a cluster, a free one, none yet, and a failure. */
async function start(owner = "") {
  const harness = startHarness(
    machineRequestController({
      newUuid: () => crypto.randomUUID(),
      clock: { nowMs: () => Infinity },
    }),
  );
  await harness.create(ProviderJoinConfig, "p", {});
  await harness.create(MachineRequestSet, SET, { ...ORDER, machineCount: 4 }, { owner });
  const [failed = "", pending = "", joined = "", used = ""] = await running(harness);
  await harness.create(MachineRequestStatus, failed, { error: "no quota" }, { labels: OF_SET });
  await harness.create(MachineSetNode, used, {});
  for (const id of [used, joined]) {
    await harness.create(InfraMachineRegistration, id, {}, {
      labels: { ...OF_SET, [LABEL_MACHINE_REQUEST]: id },
    });
  }
  return {
    harness,
    failed,
    pending,
    joined,
    used,
    [Symbol.asyncDispose]: () => harness[Symbol.asyncDispose](),
  };
}

Deno.test("scale-down removes failed, pending and then free requests, never used ones", async () => {
  await using run = await start();
  const { harness, pending, joined, used } = run;
  match(used, /^pool-x{49}-[0-9a-f]{8}$/);
  for (const [step, kept] of [[pending, joined, used], [joined, used], [used], [used]].entries()) {
    await harness.update(MachineRequestSet, SET, { ...ORDER, machineCount: 3 - step });
    deepStrictEqual(await running(harness), kept);
  }
});

Deno.test("another join transport replaces the requests without a machine, once", async () => {
  await using run = await start();
  const { harness, joined, used } = run;
  const before = await running(harness);
  await harness.update(ProviderJoinConfig, "p", {}, {
    annotations: { [ANNOTATION_JOIN_TRANSPORT]: "plaintext" },
  });
  const after = await running(harness);
  deepStrictEqual(after.filter((id) => before.includes(id)), [joined, used]);
  strictEqual(after.length, 4);
  await harness.update(ProviderJoinConfig, "p", { joinToken: "other" });
  deepStrictEqual(await running(harness), after);
});

Deno.test("a corrected request set replaces the requests without a machine", async () => {
  await using run = await start();
  await run.harness.update(MachineRequestSet, SET, {
    ...ORDER,
    machineCount: 4,
    providerData: "a: 1",
  });
  const ids = await running(run.harness);
  strictEqual(ids.length, 4);
  deepStrictEqual(
    [run.failed, run.pending, run.joined, run.used].filter((id) => ids.includes(id)),
    [run.joined, run.used],
  );
});

Deno.test("a request whose provider never removes its finalizer is replaced once", async () => {
  await using run = await start();
  const { harness, pending } = run;
  await harness.update(MachineRequest, pending, ({ spec }) => spec, {
    finalizers: ["p.ProvisionController"],
  });
  await harness.teardown(MachineRequest, pending);
  const ids = await running(harness);
  ok(ids.length === 4 && !ids.includes(pending));
  await harness.restart();
  deepStrictEqual(await running(harness), ids);
});

Deno.test("a released machine is destroyed for a machine set, but stays in a pool", async () => {
  for (const owner of ["", "provider.MachineRequestSetController"]) {
    await using run = await start(owner);
    const labels = { ...OF_SET, [LABEL_MACHINE_REQUEST]: run.joined, [LABEL_RELEASED]: "" };
    await run.harness.update(InfraMachineRegistration, run.joined, {}, { labels });
    const ids = await running(run.harness);
    deepStrictEqual([ids.length, ids.includes(run.joined)], [4, owner === ""]);
  }
});

Deno.test("a spec change does not destroy a member known only from its request status", async () => {
  await using run = await start();
  await run.harness.create(MachineSetNode, "abc", {});
  await run.harness.create(MachineRequestStatus, run.pending, { id: "ABC" }, { labels: OF_SET });
  await run.harness.update(MachineRequestSet, SET, { ...ORDER, talosVersion: "1.13.0" });
  deepStrictEqual(await running(run.harness), [run.pending, run.used]);
});

Deno.test("a leaving machine keeps its request until its removal is irreversible", async () => {
  await using harness = startHarness(
    registrationController(),
    machineRequestController({
      newUuid: () => crypto.randomUUID(),
      clock: { nowMs: () => Infinity },
    }),
  );
  await harness.create(ProviderJoinConfig, "p", {});
  await harness.create(MachineRequestSet, SET, { ...ORDER, machineCount: 1 }, { owner: "set" });
  const [request = ""] = await running(harness);
  await harness.create(MachineSetNode, "m", {});
  await harness.create(ClusterMachine, "m", {});
  await harness.create(Link, "m", {}, {
    labels: { ...OF_SET, [LABEL_MACHINE_REQUEST]: request, [LABEL_INFRA_PROVIDER_ID]: "p" },
  });
  deepStrictEqual(await running(harness), [request]);
  await harness.teardown(MachineSetNode, "m");
  strictEqual((await running(harness)).length, 2, "a spare is requested");
  await harness.update(MachineRequestSet, SET, { ...ORDER, machineCount: 0 });
  deepStrictEqual(await running(harness), [request]);
  await harness.teardown(ClusterMachine, "m");
  deepStrictEqual(await running(harness), []);
});

Deno.test("after a restore, a surplus machine is destroyed only when it has answered", async () => {
  await using run = await start();
  const { harness, joined, used } = run;
  await harness.create(RestoreCheck, "one", {});
  await harness.create(MachineRestoreCheck, joined, {});
  await harness.update(MachineRequestSet, SET, { ...ORDER, machineCount: 1 });
  strictEqual((await running(harness)).length, 4);
  await harness.destroy(RestoreCheck, "one");
  deepStrictEqual(await running(harness), [joined, used]);
  await harness.destroy(MachineRestoreCheck, joined);
  deepStrictEqual(await running(harness), [used]);
});

Deno.test("a member whose request is in no backup counts for the size", async () => {
  await using run = await start();
  const { harness, pending, joined, used } = run;
  await harness.create(MachineSetNode, "member", {});
  for (const id of ["member", "free"]) {
    await harness.create(InfraMachineRegistration, id, {}, {
      labels: { ...OF_SET, [LABEL_MACHINE_REQUEST]: `lost-${id}` },
    });
  }
  deepStrictEqual(await running(harness), [pending, joined, used]);
});
