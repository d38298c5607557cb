// SPDX-License-Identifier: AGPL-3.0-or-later

import { doesNotMatch, ok, rejects, strictEqual } from "node:assert/strict";
import { formatError } from "../../lib/base/errors.ts";
import { refOf } from "../../lib/cosi/resource.ts";
import {
  createResource,
  peekResource,
  putResource,
  replaceResource,
} from "../../lib/cosi/typed.ts";
import { MachineUpgradeSpec_Step as Step } from "../../proto/gen/batuta/upgrade_pb.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { ClusterImportStatus } from "../../resources/cluster/handover.ts";
import { ImportedClusterSecret } from "../../resources/cluster/cluster_identity.ts";
import { MachineSetNode } from "../../resources/cluster/machine_set.ts";
import { SETTINGS } from "../../resources/cluster/settings.ts";
import {
  ANNOTATION_ACCEPT_IMPORT_CHANGES,
  ANNOTATION_CLUSTER_DETACH,
  ANNOTATION_IMPORT_IN_PROGRESS,
  LABEL_INFRA_PROVIDER_ID,
} from "../../resources/labels.ts";
import { Machine } from "../../resources/machine/machine.ts";
import { MachineUpgrade } from "../../resources/machine/machine_upgrade.ts";
import { type AuthTestServer, startAuthTestServer } from "./testing_auth_server.ts";
import { CP_NODE, LOCKED, MACHINE, VERSIONS } from "./testing_rules.ts";

type Annotations = Readonly<Record<string, string>>;

const IMPORTING = { ...LOCKED, [ANNOTATION_IMPORT_IN_PROGRESS]: "" };
const DETACHING = { ...LOCKED, [ANNOTATION_CLUSTER_DETACH]: "" };

async function startWith(annotations: Annotations): Promise<AuthTestServer> {
  const server = startAuthTestServer({ mode: "loopback" });
  await putResource(server.state, Cluster, { id: "a", spec: VERSIONS, annotations });
  await putResource(server.state, MachineSetNode, { id: MACHINE, spec: {}, labels: CP_NODE });
  return server;
}

function write(server: AuthTestServer, annotations: Annotations, isTeardown = false) {
  const stored = peekResource(server.state, Cluster, "a");
  ok(stored);
  const phase = isTeardown ? "tearingDown" : stored.metadata.phase;
  const changed = { ...stored, metadata: { ...stored.metadata, phase } };
  return replaceResource(server.connect().state, Cluster, changed, { spec: VERSIONS, annotations });
}

Deno.test("an import ends only after every machine is checked and its changes are accepted", async () => {
  await using server = await startWith(IMPORTING);
  const report = (spec: { machines?: string[]; blockers?: string[]; changes?: string[] }) =>
    putResource(server.state, ClusterImportStatus, { id: "a", spec });
  await rejects(write(server, {}), /has not checked it yet/);
  await report({});
  await rejects(write(server, {}), new RegExp(`${MACHINE} has not been checked`));
  await report({ machines: [MACHINE], blockers: ["a foreign etcd member"] });
  await rejects(write(server, {}), /a foreign etcd member/);
  await report({ machines: [MACHINE], changes: ["machine m reboots"] });
  await rejects(write(server, {}), /machine m reboots.*--accept-changes/);
  const accepted = { [ANNOTATION_ACCEPT_IMPORT_CHANGES]: "" };
  await write(server, { ...IMPORTING, ...accepted });
  await write(server, accepted);
  await rejects(write(server, { ...IMPORTING, ...accepted }), /only on a new cluster/);
});

Deno.test("no write turns an abort or a detach into a deletion that resets machines", async () => {
  for (const annotations of [IMPORTING, DETACHING]) {
    await using server = await startWith(annotations);
    await rejects(write(server, LOCKED), /must stay as long as the lock/);
    await rejects(write(server, {}, true), /is being deleted/);
    await server.connect().state.teardown(refOf(Cluster, "a"));
    await rejects(write(server, {}), /is being deleted/);
  }
});

Deno.test("an adopted cluster keeps the name that its machines know", async () => {
  const named = { [SETTINGS.talosClusterName.key]: "home.lab" };
  await using server = await startWith(named);
  await rejects(write(server, {}), /must stay "home\.lab"/);
  await write(server, { ...named, note: "kept" });
});

Deno.test("a locked cluster cannot be deleted by an update of its phase", async () => {
  await using server = await startWith(LOCKED);
  await rejects(write(server, LOCKED, true), /is locked/);
});

Deno.test("a cluster is detached only under the lock, at rest and without provider machines", async () => {
  await using server = await startWith({});
  const { state } = server;
  await rejects(write(server, { [ANNOTATION_CLUSTER_DETACH]: "" }), /needs the lock/);
  await putResource(state, MachineUpgrade, { id: MACHINE, spec: { step: Step.DRAIN } });
  await rejects(write(server, DETACHING), /is being upgraded/);
  await putResource(state, MachineUpgrade, { id: MACHINE, spec: {} });
  await write(server, DETACHING);
  const labels = { [LABEL_INFRA_PROVIDER_ID]: "proxmox" };
  await putResource(state, Machine, { id: MACHINE, spec: {}, labels });
  await rejects(server.connect().state.teardown(refOf(Cluster, "a")), /"proxmox" would destroy/);
});

Deno.test("an incomplete secrets bundle is refused without being quoted", async () => {
  await using server = startAuthTestServer({ mode: "loopback" });
  const spec = { data: "cluster: {secret: hunter2" };
  await rejects(
    createResource(server.connect().state, ImportedClusterSecret, "a", { spec }),
    (error) => {
      doesNotMatch(formatError(error), /hunter2/);
      return /complete secrets bundle/.test(formatError(error));
    },
  );
  strictEqual(peekResource(server.state, ImportedClusterSecret, "a"), undefined);
});
