// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, rejects } from "node:assert/strict";
import { StateWriter } from "../../lib/cosi/engine/state_writer.ts";
import { draftOf, newMetadata, putResource } from "../../lib/cosi/typed.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { Controller } from "../../resources/system/meta.ts";
import { startAuthTestServer } from "./testing_auth_server.ts";
import { VERSIONS } from "./testing_rules.ts";
import { ConfigPatch } from "../../resources/config/config_patch.ts";
import { LABEL_CLUSTER, LABEL_MACHINE } from "../../resources/labels.ts";
import { RiskAcknowledgement } from "../../resources/risk/risk.ts";
import { MachineStatus } from "../../resources/machine/machine.ts";
import { OfferedTalosVersion } from "../../resources/talos/talos_version.ts";

Deno.test("an apply without finalizers neither conflicts with controllers nor removes theirs", async () => {
  await using server = startAuthTestServer({ mode: "loopback" });
  const { state } = server;
  const draft = (metadata: object) =>
    draftOf(Cluster, { ...newMetadata(Cluster, "a"), ...metadata }, { spec: VERSIONS });
  await putResource(state, Controller, { id: "Early", spec: {} });
  const read = await state.create(draft({ finalizers: ["Early", "of-a-client"] }));
  await new StateWriter({ state, name: "Late", onWrite() {} }).addFinalizer(read);
  await server.connect().state.update(draft({ version: read.metadata.version }));
  deepStrictEqual(state.peek(read.metadata)?.metadata.finalizers.toSorted(), ["Early", "Late"]);
});

Deno.test("only an Admin acknowledges a risk whose ID asks for one", async () => {
  await using server = startAuthTestServer();
  await putResource(server.state, Cluster, { id: "a", spec: VERSIONS });
  const [operator, admin] = [await server.as("op", "Operator"), await server.as("ad", "Admin")];
  const content = (id: string) => ({ id, labels: { [LABEL_CLUSTER]: "a" }, spec: {} });
  await putResource(operator.state, RiskAcknowledgement, content("a-0123456789"));
  await rejects(putResource(operator.state, RiskAcknowledgement, content("a-admin0123456789")), {
    message: /Admin/,
  });
  await putResource(admin.state, RiskAcknowledgement, content("a-admin0123456789"));
});

Deno.test("a patch with an unknown document is stored only for a cluster with a newer Talos", async () => {
  await using server = startAuthTestServer({ mode: "loopback" });
  const store = async (id: string, talosVersion: string) => {
    await putResource(server.state, Cluster, { id, spec: { ...VERSIONS, talosVersion } });
    const spec = { data: "{apiVersion: v1alpha1, kind: FutureConfig}" };
    const labels = { [LABEL_CLUSTER]: id };
    await putResource(server.connect().state, ConfigPatch, { id, labels, spec });
  };
  await store("newer", "1.14.99");
  await rejects(store("older", "1.14.0"), /not registered/);
});

Deno.test("a machine's patch with an unknown field is stored only if that machine is newer", async () => {
  await using server = startAuthTestServer({ mode: "loopback" });
  await putResource(server.state, OfferedTalosVersion, { id: "1.14.99", spec: {} });
  const store = async (id: string, talosVersion: string) => {
    await putResource(server.state, MachineStatus, { id, spec: { talosVersion } });
    const [labels, spec] = [{ [LABEL_MACHINE]: id }, { data: "machine: {future: 1}" }];
    await putResource(server.connect().state, ConfigPatch, { id, labels, spec });
  };
  await store("newer", "v1.14.99");
  await rejects(store("older", "v1.14.1"), /unknown key/);
});
