// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, rejects, strictEqual } from "node:assert/strict";
import { withEtcdMutex } from "../../../controllers/safety/etcd/mutex.ts";
import { draftOf, putResource } from "../../../lib/cosi/typed.ts";
import {
  MachineSet,
  MachineSetNode,
  NodeForceDestroyRequest,
} from "../../../resources/cluster/machine_set.ts";
import { withoutRemoval } from "../../../resources/cluster/node_removal.ts";
import {
  ANNOTATION_MACHINE_LOCKED,
  ANNOTATION_MANAGED_BY_GITOPS,
  ANNOTATION_MAY_DRAIN,
  ANNOTATION_MAY_LEAVE,
  ANNOTATION_REPLACE,
  LABEL_CLUSTER,
  LABEL_CONTROL_PLANE_ROLE,
  LABEL_MACHINE_SET,
} from "../../../resources/labels.ts";
import { AUTOSCALER_PREFIX } from "../../../resources/provider/autoscaling.ts";
import { WORKER, WORKER_NODE } from "../../api/testing_rules.ts";
import { getNamed } from "../../changes/named.ts";
import { put } from "../../changes/testing.ts";
import { keep, replace, wipeMember } from "./membership.ts";
import { writeFor } from "./operation.ts";
import { startPool, uuid } from "./testing_pool.ts";
import { refusalOf } from "./testing_run.ts";
import { CodedError } from "../../../lib/base/errors.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import { Weight } from "../../../proto/gen/batuta/preview_pb.ts";
import { GitSource } from "../../../resources/git_sources/git_source.ts";

type Pool = Awaited<ReturnType<typeof startPool>>;

const LOCKED = { annotations: { [ANNOTATION_MACHINE_LOCKED]: "" } };

Deno.test("a repeated removal removes only the named machine, and takes no spare", async () => {
  await using pool = await startPool();
  const remove = () => pool.scale({ remove: [uuid(1)] });
  strictEqual(await pool.reconcile(remove), "2: 1- 2 3");
  await rejects(remove(), /already leaving/);
  await pool.setReady(2, false);
  strictEqual(await pool.reconcile(() => pool.scale({ workers: 2 })), "2: 1- 2 3");
});

Deno.test("a smaller size removes the machine of its plan, or nothing", async () => {
  await using pool = await startPool();
  const changes = [pool.size(2)];
  const { fingerprint } = await pool.changeSets.plan(changes, pool.admin);
  const apply = async () =>
    refusalOf(await pool.changeSets.apply(changes, pool.admin, { fingerprint }));
  await pool.setReady(1, false);
  match(await apply(), /plan has changed/);
  await pool.setReady(1, true);
  strictEqual(await apply(), "");
  await pool.setReady(1, false);
  strictEqual(await pool.reconcile(), "2: 1 2 3-");
});

Deno.test("a size is not written if its machines have changed since the validation", async () => {
  const cases: readonly (readonly [number, (pool: Pool) => Promise<unknown>, RegExp])[] = [
    [1, (pool) => pool.edit(2, LOCKED), /was locked/],
    [1, (pool) => pool.edit(2, { labels: {} }), /or moved/],
    [1, (pool) => pool.edit(3, { phase: "running" }), /has gained a machine/],
    [3, (pool) => pool.edit(3, { annotations: { [ANNOTATION_MAY_LEAVE]: "" } }), /cannot stay/],
  ];
  for (const [size, change, why] of cases) {
    await using pool = await startPool();
    await pool.apply(pool.size(2));
    pool.policy.prepare = () => void withEtcdMutex(pool.state, "a", () => change(pool));
    match(await pool.apply(pool.size(size)), why);
    strictEqual(
      getNamed(pool.state, MachineSet, "a-workers").spec.machineAllocation?.machineCount,
      2,
    );
  }
});

Deno.test("a crash between the writes of a size removes no other machine", async () => {
  for (const [writes, failure] of [/^Killed/, /^Cannot finish resizing/, /^$/].entries()) {
    await using pool = await startPool();
    let left = writes;
    // The policy is asked for a record right before each write.
    pool.policy.record = () => {
      if (left-- === 0) throw new CodedError("unavailable", "Killed");
      return undefined;
    };
    match(await pool.scale({ remove: [uuid(1)] }), failure);
    strictEqual(await pool.reconcile(), writes < 2 ? "3: 1 2 3" : "2: 1- 2 3");
  }
});

Deno.test("a request stores only the last size of a set, and may unlock a leaving machine", async () => {
  await using pool = await startPool();
  await pool.edit(3, LOCKED);
  const unlock = put(MachineSetNode, uuid(3), { spec: {}, labels: WORKER_NODE });
  const apply = async () => {
    const { written } = await pool.changeSets.apply(
      [pool.size(0), pool.size(2), unlock],
      pool.admin,
    );
    deepStrictEqual(written, [0, 1, 2]);
  };
  strictEqual(await pool.reconcile(apply), "2: 1 2 3-");
});

Deno.test("a larger size and a revert take a machine back, but another removal does not", async () => {
  await using pool = await startPool();
  await pool.scale({ remove: [uuid(1)] });
  await pool.run({
    operation: { case: "revert", value: { change: pool.book.list()[0]?.number ?? 0n } },
  });
  strictEqual(getNamed(pool.state, MachineSetNode, uuid(1)).metadata.phase, "running");
  await pool.scale({ workers: 1 });
  strictEqual(await pool.reconcile(() => pool.scale({ workers: 2 })), "2: 1 2 3-");
  strictEqual(await pool.reconcile(() => wipeMember(pool.on(1))), "2: 1- 2 3- 4");
});

Deno.test("a machine that the autoscaler has deleted is not taken back", async () => {
  await using pool = await startPool({
    [`${AUTOSCALER_PREFIX}min`]: "1",
    [`${AUTOSCALER_PREFIX}max`]: "5",
  });
  for (const _ of "ab") strictEqual(await pool.scale({ autoscaleBy: 0, remove: [uuid(1)] }), "");
  strictEqual(await pool.reconcile(() => pool.scale({ autoscaleBy: 1 })), "3: 1- 2 3 4");
});

Deno.test("a locked machine leaves a smaller set only when a later plan names it", async () => {
  for (const request of [{ workers: 0 }, { remove: [uuid(1)] }]) {
    await using pool = await startPool();
    await pool.edit(1, LOCKED);
    await pool.apply(pool.size(0));
    strictEqual(await pool.reconcile(() => pool.edit(1, { annotations: {} })), "0: 1 2- 3-");
    strictEqual(await pool.reconcile(() => pool.scale(request)), "0: 1- 2- 3-");
  }
});

Deno.test("a cancellation raises the size, unless git would lower it again", async () => {
  await using pool = await startPool();
  await pool.scale({ workers: 1 });
  match(String(await keep(pool.on(3, true))), /is raised to 2/);
  strictEqual(await pool.reconcile(), "1: 1 2- 3-");
  for (const _ of "ab") await keep(pool.on(3));
  strictEqual(await pool.reconcile(), "2: 1 2- 3");
  await using managed = await startPool({ [ANNOTATION_MANAGED_BY_GITOPS]: "git source fleet" });
  await managed.scale({ workers: 2 });
  await rejects(keep(managed.on(3)), /raise its size to 3 in git source fleet/);
});

Deno.test("a crash during a cancellation takes no other machine back", async () => {
  for (const [writes, expected] of ["1: 1 2- 3-", "2: 1 2- 3"].entries()) {
    await using pool = await startPool();
    await pool.scale({ workers: 1 });
    let left = writes;
    pool.policy.record = () => {
      if (left-- === 0) throw new CodedError("unavailable", "Killed");
      return undefined;
    };
    await rejects(keep(pool.on(3)), /Killed/);
    strictEqual(await pool.reconcile(), expected);
  }
});

Deno.test("a cancellation keeps the machine that has taken the place, whoever writes it", async () => {
  for (const start of [wipeMember, (on: Parameters<typeof keep>[0]) => replace(on, "")]) {
    for (const isBare of [false, true]) {
      await using pool = await startPool();
      await pool.reconcile(() => start(pool.on(1)));
      await pool.edit(4, { finalizers: ["test"] });
      await pool.setReady(4, true);
      await pool.setReady(1, false);
      const { metadata } = getNamed(pool.state, MachineSetNode, uuid(1));
      const kept = draftOf(MachineSetNode, withoutRemoval(metadata), { spec: {} });
      await (isBare ? writeFor(pool.on(1), "update", kept) : keep(pool.on(1)));
      for (const _ of "ab") strictEqual(await pool.reconcile(), `${isBare ? 3 : 4}: 1 2 3 4`);
      strictEqual(await pool.reconcile(() => pool.scale({ remove: [uuid(4)] })), "3: 1 2 3 4-");
    }
  }
});

Deno.test("no client cancels a removal that would only start again", async () => {
  await using pool = await startPool();
  await pool.scale({ workers: 2 });
  const { metadata } = getNamed(pool.state, MachineSetNode, uuid(3));
  const cancel = (annotations: Record<string, string>) =>
    writeFor(
      pool.on(3),
      "update",
      draftOf(MachineSetNode, { ...metadata, phase: "running" }, { spec: {}, annotations }),
    );
  await rejects(cancel({}), /machine set is full/);
  await rejects(cancel({ [ANNOTATION_REPLACE]: "" }), /omit it/);
});

Deno.test("a cancellation that is too late says why, and leaves the size alone", async () => {
  await using pool = await startPool();
  await pool.scale({ workers: 2 });
  await pool.edit(3, { annotations: { [ANNOTATION_MAY_LEAVE]: "" } });
  await rejects(keep(pool.on(3)), /began under a release before 0.4.0/);
  await pool.edit(3, { annotations: { [ANNOTATION_MAY_LEAVE]: "", [ANNOTATION_MAY_DRAIN]: "" } });
  await rejects(keep(pool.on(3)), /already leaving etcd/);
  strictEqual(await pool.reconcile(), "2: 1 2 3-");
});

Deno.test("neither machine of a replacement is removed alone", async () => {
  await using pool = await startPool();
  await pool.reconcile(() => replace(pool.on(1), ""));
  for (const number of [1, 4]) {
    await rejects(pool.scale({ remove: [uuid(number)] }), /replace \S+1 --cancel/);
  }
  strictEqual(await pool.reconcile(() => pool.scale({ remove: [uuid(2)] })), "2: 1 2- 3 4");
});

Deno.test("a wipe does not use an earlier release", async () => {
  await using pool = await startPool();
  await putResource(pool.state, NodeForceDestroyRequest, { id: uuid(1), spec: {} });
  await rejects(wipeMember(pool.on(1)), /skip its guards/);
});

Deno.test("a control plane is not scaled to zero, also without deletion protection", async () => {
  await using pool = await startPool();
  const labels = { [LABEL_CLUSTER]: "a", [LABEL_CONTROL_PLANE_ROLE]: "" };
  const sized = (machineCount: number) => ({
    labels,
    spec: { machineAllocation: { name: "any", machineCount } },
  });
  await putResource(pool.state, MachineSet, { id: "a-control-planes", ...sized(1) });
  match(await pool.apply(put(MachineSet, "a-control-planes", sized(0))), /at least 1 machine/);
});

Deno.test("a scale-down does not remove a listed control plane that has become the last", async () => {
  await using pool = await startPool();
  const [id, role] = ["a-control-planes", { [LABEL_CLUSTER]: "a", [LABEL_CONTROL_PLANE_ROLE]: "" }];
  await putResource(pool.state, MachineSet, { id, labels: role, spec: {} });
  for (const number of [5, 6, 7]) {
    const labels = { ...role, [LABEL_MACHINE_SET]: id };
    await putResource(pool.state, MachineSetNode, { id: uuid(number), labels, spec: {} });
  }
  await rejects(pool.scale({ remove: [5, 6, 7].map(uuid) }), /needs a control plane/);
  strictEqual(await pool.scale({ remove: [uuid(7)] }), "");
  const { apply } = pool.changeSets;
  pool.changeSets.apply = (...request) => wipeMember(pool.on(6)).then(() => apply(...request));
  await rejects(pool.scale({ remove: [uuid(5)] }), /needs a control plane/);
  strictEqual(getNamed(pool.state, MachineSetNode, uuid(5)).metadata.phase, "running");
});

Deno.test("a successor is not replaced before its predecessor leaves", async () => {
  await using pool = await startPool();
  for (const _ of "ab") {
    strictEqual(await pool.reconcile(() => replace(pool.on(1), "")), "3: 1 2 3 4");
  }
  await rejects(replace(pool.on(4), ""), /machine wipe \S+4/);
  await pool.reconcile(() => wipeMember(pool.on(1)));
  await replace(pool.on(4), "");
});

Deno.test("a plan lists every wipe, also beyond 100 machines and 100 sets", async () => {
  await using pool = await startPool();
  const sets = Array.from({ length: 102 }, (_, at) => `a-set-${at}`);
  const spec = (machineCount: number) => ({ machineAllocation: { name: "any", machineCount } });
  const machines: string[] = [];
  for (const set of sets) {
    const size = set === sets[0] ? 102 : 1;
    await putResource(pool.state, MachineSet, { id: set, labels: WORKER, spec: spec(size) });
    for (const id of Array.from({ length: size }, () => crypto.randomUUID())) {
      const content = { id, labels: { ...WORKER, [LABEL_MACHINE_SET]: set }, spec: {} };
      await putResource(pool.state, MachineSetNode, content);
      await putResource(pool.state, ClusterMachine, content);
      machines.push(id);
    }
  }
  const changes = sets.map((id) => put(MachineSet, id, { labels: WORKER, spec: spec(0) }));
  const { preview } = await pool.changeSets.plan(changes, pool.admin);
  const losses = preview?.actions.filter(({ weight }) => weight === Weight.DATA_LOSS);
  deepStrictEqual(losses?.flatMap(({ machines }) => machines).sort(), machines.sort());
});

Deno.test("a cancellation is refused while git would remove a listed machine again", async () => {
  for (const spec of [{ allowDestructive: true, suspended: true }, { allowDestructive: false }]) {
    await using pool = await startPool();
    const annotations = { [ANNOTATION_MANAGED_BY_GITOPS]: "git source fleet" };
    await putResource(pool.state, MachineSet, {
      id: "a-workers",
      labels: WORKER,
      annotations,
      spec: {},
    });
    await putResource(pool.state, GitSource, { id: "fleet", spec: { allowDestructive: true } });
    await pool.edit(3, { phase: "tearingDown" });
    await rejects(keep(pool.on(3)), /rollout pause source\/fleet/);
    await putResource(pool.state, GitSource, { id: "fleet", spec });
    strictEqual(await pool.reconcile(() => keep(pool.on(3))), "0: 1 2 3");
  }
});
