// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepEqual, equal, rejects } from "node:assert/strict";
import { type Metadata, refOf, type ResourceType } from "../../lib/cosi/resource.ts";
import { RawResource } from "../../lib/cosi/state/raw_resource.ts";
import type { State, StateEvent } from "../../lib/cosi/state/state.ts";
import {
  createResource,
  findResource,
  newMetadata,
  putResource,
  removeResource,
} from "../../lib/cosi/typed.ts";
import { poll } from "../../lib/cosi/testing_until.ts";
import { TrialService } from "../../proto/gen/batuta/trial_pb.ts";
import { ClusterMachine } from "../../resources/cluster/cluster_machine.ts";
import { ConfigPatch } from "../../resources/config/config_patch.ts";
import {
  LABEL_CLUSTER,
  LABEL_INFRA_PROVIDER_ID,
  LABEL_MACHINE_REQUEST,
} from "../../resources/labels.ts";
import { Link } from "../../resources/link/link.ts";
import { ProviderJoinConfig } from "../../resources/link/join_config.ts";
import { TalosInfo } from "../../resources/talos_cache/cluster.ts";
import {
  ConfigPatchRequest,
  MachineRequest,
  MachineRequestStatus,
} from "../../resources/provider/machine_request.ts";
import { Site, SITE_ID, SiteRevision } from "../../resources/site/site.ts";
import { createClient } from "../../lib/rpc/client.ts";
import { grant, startAuthTestServer } from "./testing_auth_server.ts";

const inCluster = (name: string) => ({ [LABEL_CLUSTER]: name });
const ofProvider = (id: string) => ({ [LABEL_INFRA_PROVIDER_ID]: id });

/** The events before the one of a resource whose ID ends with "end", with their versions. */
async function eventsOf(watch: AsyncIterable<readonly StateEvent[]>): Promise<string[]> {
  const lines: string[] = [];
  for await (const events of watch) {
    for (const { type, resource: { metadata }, old } of events) {
      if (metadata.id.endsWith("end")) return lines;
      if (metadata.id !== "") {
        lines.push(
          `${type} ${metadata.id} ${old ? `${old.metadata.version}>` : ""}${metadata.version}`,
        );
      }
    }
  }
  return lines;
}

async function change(state: State, type: ResourceType, id: string, fields: Partial<Metadata>) {
  const { metadata, protoSpec } = await state.get(refOf(type, id));
  await state.update({ metadata: { ...metadata, ...fields }, protoSpec, yamlSpec: "" });
}

Deno.test("a watch shows no version from another cluster, neither live nor from its history", async () => {
  await using server = startAuthTestServer();
  await grant(server.state, ["ci", "Operator", "a"]);
  const { state } = await server.as("ci", "None");
  const put = (id: string, cluster: string, data = "") =>
    putResource(server.state, ConfigPatch, { id, spec: { data }, labels: inCluster(cluster) });
  await put("own", "a");
  await put("p", "b");
  const signal = AbortSignal.timeout(60_000);
  const live = await state.watchKind(ConfigPatch, { bootstrapContents: true, signal });
  await rejects(state.watch(refOf(ConfigPatch, "p"), { signal }), { code: "permissionDenied" });
  await put("p", "a");
  await put("p", "a", "changed");
  await put("p", "b");
  await removeResource(server.state, ConfigPatch, "p");
  await put("end", "a");
  const expected = ["created own 1", "created p 2", "updated p 2>3", "destroyed p 3"];
  deepEqual(await eventsOf(live), expected);
  deepEqual(
    await eventsOf(await state.watchKind(ConfigPatch, { tailEvents: 100, signal })),
    expected,
  );
});

Deno.test("the Operator of one cluster reads the current site revision, but not its settings", async () => {
  await using server = startAuthTestServer();
  await grant(server.state, ["ci", "Operator", "a"]);
  await putResource(server.state, Site, { id: SITE_ID, spec: { revision: "2" } });
  const { state } = await server.as("ci", "None");
  equal((await findResource(state, Site, SITE_ID))?.spec.revision, "2");
  await rejects(findResource(state, SiteRevision, "2"), { code: "permissionDenied" });
});

Deno.test("a machine brings no history from its earlier cluster", async () => {
  await using server = startAuthTestServer();
  await grant(server.state, ["ci", "Reader", "a"]);
  const { state } = await server.as("ci", "None");
  const tell = (id: string, clusterName: string) =>
    putResource(server.state, TalosInfo, { id, spec: { clusterName } });
  await tell("m/info", "b");
  const toldMs = Date.now();
  await poll(() => equal(Date.now() > toldMs + 1, true));
  await putResource(server.state, ClusterMachine, { id: "m", spec: {}, labels: inCluster("a") });
  await tell("m/info", "a");
  await tell("m/end", "a");
  const watch = await state.watchKind(TalosInfo, {
    tailEvents: 100,
    signal: AbortSignal.timeout(60_000),
  });
  deepEqual(await eventsOf(watch), ["created m/info 2"]);
});

Deno.test("a per-cluster role cannot change finalizers, and a dry run leaks nothing to it", async () => {
  await using server = startAuthTestServer();
  await grant(server.state, ["ci", "Operator", "a"]);
  const { state, channel } = await server.as("ci", "None");
  for (const id of ["a", "b"]) {
    await putResource(server.state, ConfigPatch, { id, spec: {}, labels: inCluster(id) });
  }
  await rejects(change(state, ConfigPatch, "a", { finalizers: ["x"] }), /finalizers/);
  const resources = server.state.snapshot(ConfigPatch).map(({ wire }) => new Uint8Array(wire));
  const { outcomes, refusal } = await createClient(TrialService, channel).apply({ resources });
  deepEqual([outcomes, /belongs to no cluster on which/.test(refusal)], [["unchanged"], true]);
});

Deno.test("a provider can access its own resources, and none of another provider", async () => {
  await using server = startAuthTestServer();
  for (const id of ["p", "q"]) {
    for (const type of [MachineRequest, ProviderJoinConfig, Link]) {
      await putResource(server.state, type, { id, spec: {}, labels: ofProvider(id) });
    }
  }
  await change(server.state, MachineRequest, "p", { finalizers: ["server"] });
  const { state, channel } = await server.as("infra-provider:p", "InfraProvider");
  for (const type of [MachineRequest, ProviderJoinConfig]) {
    deepEqual((await state.list(type)).map(({ metadata }) => metadata.id), ["p"]);
    await rejects(state.get(refOf(type, "q")), /is not "p"/);
  }
  await change(state, MachineRequest, "p", { finalizers: ["server", "p.ProvisionController"] });
  await rejects(
    change(state, MachineRequest, "p", { finalizers: [] }),
    /only finalizers that begin/,
  );
  await rejects(
    change(state, MachineRequest, "p", { phase: "tearingDown" }),
    /only its own finalizers/,
  );
  await rejects(state.teardown(refOf(MachineRequest, "p")), /only its own finalizers/);
  const labels = ofProvider("p");
  await rejects(
    createResource(state, MachineRequest, "new", { spec: {}, labels }),
    /only its own finalizers/,
  );
  const report = (id: string, machine: string) =>
    putResource(state, MachineRequestStatus, { id, spec: { id: machine }, labels });
  await rejects(report("q", ""), /not refer to a machine request of provider "p"/);
  await rejects(report("p", "q"), /did not join with the token/);
  await report("p", "p");
  const patch = { spec: {}, labels: { ...labels, [LABEL_MACHINE_REQUEST]: "q" } };
  await rejects(
    createResource(state, ConfigPatchRequest, "x", patch),
    /not refer to a machine request of provider "p"/,
  );
  const keep = (namespace: string) =>
    state.create(
      new RawResource(newMetadata({ namespace, type: "Vms.p.example" }, "x"), new Uint8Array()),
    );
  await keep("infra-provider:p");
  for (const namespace of ["infra-provider:q", "infra-provider:pp", "default"]) {
    await rejects(keep(namespace), /providers are not allowed/);
  }
  const metadata = { providerid: "q" };
  await rejects(
    channel.rawCall("/cosi.resource.State/Get", new Uint8Array(), { metadata }),
    /another provider ID/,
  );
});
