// SPDX-License-Identifier: AGPL-3.0-or-later

import assert from "node:assert/strict";
import { systemClock } from "../../../lib/base/clock.ts";
import { draftOf, peekResource, putResource } from "../../../lib/cosi/typed.ts";
import { MachineOperationService } from "../../../proto/gen/batuta/operations_pb.ts";
import { DisruptionPurpose } from "../../../proto/gen/batuta/disruption_pb.ts";
import { InfraMachineConfigSpec_AcceptanceStatus as Acceptance } from "../../../proto/gen/omni/specs_pb.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import { DisruptionRequest } from "../../../resources/maintenance/disruption.ts";
import { InfraMachine, InfraMachineConfig } from "../../../resources/provider/infra_machine.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { MachineSet, MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import {
  ANNOTATION_MACHINE_LOCKED,
  ANNOTATION_MAY_DRAIN,
  ANNOTATION_MAY_LEAVE,
  ANNOTATION_REPLACE,
  LABEL_CLUSTER,
  LABEL_HARDWARE_UUID,
  LABEL_MACHINE,
  LABEL_MACHINE_REQUEST_SET,
  LABEL_MACHINE_SET,
  LABEL_STATIC_MACHINE,
  LABEL_WORKER_ROLE,
} from "../../../resources/labels.ts";
import { ConfigPatch } from "../../../resources/config/config_patch.ts";
import { Link } from "../../../resources/link/link.ts";
import { MachineStatus } from "../../../resources/machine/machine.ts";
import { ClusterMaintenance } from "../../../resources/maintenance/cluster_maintenance.ts";
import { createClient } from "../../../lib/rpc/client.ts";
import { startAuthTestServer } from "../../api/testing_auth_server.ts";
import { keepOff } from "./provider_power.ts";
import { createOperationService } from "./service.ts";

const MEMBER = "1d4f0c6e-0000-4000-8000-000000000001";
const FREE = "1d4f0c6e-0000-4000-8000-000000000002";

async function startOperationService(answering = new Set<string>()) {
  const never = () => assert.fail("a machine was called");
  const ports = {
    proxy: { tell: never },
    connections: { use: never },
    talos: { etcdStatus: never, etcdMembers: never, readComponents: never, readDisks: never },
    kubernetes: {
      health: never,
      readNodeEvidence: never,
      getFromService: never,
      setUnschedulable: never,
      list: never,
      listNodes: never,
      find: never,
    },
    answers: (id: string) => Promise.resolve(answering.has(id)),
    clock: systemClock,
  };
  const gated = startAuthTestServer({
    extend: (policy, parts) => ({
      policy,
      services: [createOperationService({ ...parts, ...ports, policy })],
    }),
  });
  const { state } = gated;
  const labels = { [LABEL_CLUSTER]: "a", [LABEL_MACHINE_SET]: "a-w", [LABEL_WORKER_ROLE]: "" };
  await putResource(state, Cluster, { id: "a", spec: {} });
  await putResource(state, MachineSet, { id: "a-w", spec: {}, labels });
  await putResource(state, MachineSetNode, { id: MEMBER, spec: {}, labels });
  await putResource(state, MachineStatus, { id: FREE, spec: {} });
  const { channel } = await gated.as("operator@example.com", "Operator");
  return { ...gated, operations: createClient(MachineOperationService, channel) };
}

Deno.test("wipe and replace report the provider's actions and a cluster pause", async () => {
  await using site = await startOperationService();
  const request = { machine: MEMBER, successor: FREE, dryRun: true };
  const bothTell = async (words: RegExp): Promise<void> => {
    assert.match((await site.operations.wipe(request)).effects.join(), words);
    assert.match((await site.operations.replace(request)).effects.join(), words);
  };
  const cases = [
    [LABEL_STATIC_MACHINE, "", /provider wipes all its disks/],
    [LABEL_MACHINE_REQUEST_SET, "a-w", /provider destroys it/],
    [LABEL_MACHINE_REQUEST_SET, "pool", /and \/var$/],
  ] as const;
  for (const [label, value, words] of cases) {
    const labels = { [label]: value };
    await putResource(site.state, MachineStatus, { id: MEMBER, spec: {}, labels });
    await bothTell(words);
  }
  await putResource(site.state, ClusterMaintenance, { id: "a", spec: { pause: {} } });
  await bothTell(/wait.*paused/);
});

Deno.test("operations are in the audit log, and their dry runs are not", async () => {
  await using site = await startOperationService();
  for (const method of ["lock", "unlock", "wipe"] as const) {
    for (const dryRun of [true, false]) await site.operations[method]({ machine: MEMBER, dryRun });
  }
  assert.deepEqual(
    site.events.filter(({ resourceId }) => resourceId === MEMBER).map(({ type }) => type),
    ["update", "update", "teardown"],
  );
});

Deno.test("a removal is canceled until its point of no return", async () => {
  await using site = await startOperationService();
  const { state, operations } = site;
  const stored = () => peekResource(state, MachineSetNode, MEMBER) ?? assert.fail("no node");
  const remove = (annotation: string) => {
    const { metadata } = stored();
    const annotations = { [ANNOTATION_MAY_DRAIN]: "", [annotation]: "" };
    const leaving = { ...metadata, phase: "tearingDown", annotations } as const;
    return state.update(draftOf(MachineSetNode, leaving, { spec: {} }));
  };
  await remove(ANNOTATION_MAY_DRAIN);
  await assert.rejects(operations.lock({ machine: MEMBER }), /wipe .* --cancel" keeps it/);
  await operations.cancelReplacement({ machine: MEMBER });
  assert.deepEqual([stored().metadata.phase, { ...stored().metadata.annotations }], [
    "running",
    {},
  ]);
  await remove(ANNOTATION_MAY_LEAVE);
  await assert.rejects(
    operations.cancelReplacement({ machine: MEMBER }),
    /can no longer be canceled, because the machine is already leaving etcd or being wiped/,
  );
  assert.equal(stored().metadata.phase, "tearingDown");
});

Deno.test("a replacement names the machine's own patches", async () => {
  await using site = await startOperationService();
  for (const [id, machine] of [["store", MEMBER], ["foreign", FREE]] as const) {
    await putResource(site.state, ConfigPatch, {
      id,
      spec: {},
      labels: { [LABEL_MACHINE]: machine },
    });
  }
  const request = { machine: MEMBER, successor: FREE, dryRun: true };
  assert.match((await site.operations.replace(request)).effects.join(), /stay behind: store;/);
});

Deno.test("new hardware is confirmed only for a claimant, and while the member is silent", async () => {
  const answering = new Set([MEMBER, FREE]);
  await using site = await startOperationService(answering);
  const { state, operations } = site;
  const request = { machine: MEMBER, uuid: FREE.toUpperCase() };
  for (const id of [MEMBER, FREE]) await putResource(state, Link, { id, spec: {} });
  await assert.rejects(operations.readmitAs(request), /no running machine with UUID/);
  const claimants = [{ uuid: FREE, publicKey: "key", address: "192.0.2.7" }];
  await putResource(state, Link, { id: MEMBER, spec: { claimants } });
  await assert.rejects(operations.replace({ machine: MEMBER, successor: FREE }), /readmit .* --as/);
  await assert.rejects(operations.readmitAs(request), /still answers, so .* is a copy/);
  answering.delete(MEMBER);
  await assert.rejects(operations.readmitAs(request), /another machine with UUID .* is connected/);
  answering.delete(FREE);
  const { channel } = await site.as("reader@example.com", "Reader");
  await assert.rejects(
    createClient(MachineOperationService, channel).readmitAs(request),
    /Operator/,
  );
  await operations.readmitAs({ ...request, dryRun: true });
  assert.deepEqual(peekResource(state, Link, MEMBER)?.metadata.labels, {});
  for (const words of [/not wiped or rebooted/, /already/]) {
    assert.match((await operations.readmitAs(request)).effects.join(), words);
    const { labels, annotations } = peekResource(state, Link, MEMBER)?.metadata ?? {};
    assert.deepEqual([labels, annotations], [{ [LABEL_HARDWARE_UUID]: FREE }, {}]);
    assert.equal(peekResource(state, Link, FREE)?.metadata.phase, "tearingDown");
  }
});

Deno.test("a provider powers on a machine that returns to service, unless it is cordoned", async () => {
  await using site = await startOperationService();
  const [{ state, operations }, labels] = [site, { [LABEL_CLUSTER]: "a" }];
  const outOfService = { reason: "fan", powerOff: true };
  const request = { purpose: DisruptionPurpose.DRAIN, ticket: "t", outOfService };
  await putResource(state, ClusterMachine, { id: MEMBER, spec: {}, labels });
  await putResource(state, InfraMachine, { id: MEMBER, spec: {}, labels });
  await putResource(state, DisruptionRequest, { id: MEMBER, spec: request });
  const shutDown = async (cordoned: boolean): Promise<void> => {
    const spec = { acceptanceStatus: Acceptance.ACCEPTED, cordoned };
    await putResource(state, InfraMachineConfig, { id: MEMBER, spec });
    await keepOff(state, MEMBER);
  };
  const stored = () => ({
    isKeptOff: peekResource(state, InfraMachineConfig, MEMBER)?.spec.powerOffRequestId !== "",
    isReturning: peekResource(state, DisruptionRequest, MEMBER)?.spec.outOfService?.isReturning,
  });
  await shutDown(true);
  await assert.rejects(operations.returnToService({ machine: MEMBER }), /provider uncordon/);
  await shutDown(false);
  await operations.returnToService({ machine: MEMBER, dryRun: true });
  assert.deepEqual(stored(), { isKeptOff: true, isReturning: false });
  const { effects } = await operations.returnToService({ machine: MEMBER });
  assert.match(effects.join(), /its provider switches it on/);
  assert.deepEqual(stored(), { isKeptOff: false, isReturning: true });
});

Deno.test("a second lock keeps the first author, and replaces a skip", async () => {
  await using site = await startOperationService();
  const find = () => peekResource(site.state, MachineSetNode, MEMBER)?.metadata;
  const lockAfter = async (value: string): Promise<string | undefined> => {
    const [labels, annotations] = [find()?.labels ?? {}, { [ANNOTATION_MACHINE_LOCKED]: value }];
    await putResource(site.state, MachineSetNode, { id: MEMBER, spec: {}, labels, annotations });
    await site.operations.lock({ machine: MEMBER });
    return find()?.annotations[ANNOTATION_MACHINE_LOCKED];
  };
  assert.equal(await lockAfter("locked by alice: audit"), "locked by alice: audit");
  assert.equal(await lockAfter("skipped by alice"), "locked by operator@example.com");
});

Deno.test("a replacement ends a skip, but no other lock", async () => {
  await using site = await startOperationService();
  const find = () => peekResource(site.state, MachineSetNode, MEMBER)?.metadata;
  const replaceLocked = async (value: string) => {
    const annotations = { [ANNOTATION_MACHINE_LOCKED]: value };
    await putResource(site.state, MachineSetNode, {
      id: MEMBER,
      spec: {},
      labels: find()?.labels ?? {},
      annotations,
    });
    await site.operations.replace({ machine: MEMBER, successor: FREE });
  };
  await assert.rejects(replaceLocked(""), /it is locked/);
  await replaceLocked("skipped by alice");
  assert.deepEqual(find()?.annotations, { [ANNOTATION_REPLACE]: FREE });
});
