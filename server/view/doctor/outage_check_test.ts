// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match } from "node:assert/strict";
import { createState } from "../../../lib/cosi/state/core.ts";
import { openMemoryStore } from "../../../lib/cosi/store/memory.ts";
import { putResource } from "../../../lib/cosi/typed.ts";
import { RuntimeMachineStage as Stage } from "../../../proto/gen/talos/resource/enums_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { LoadBalancerConfig } from "../../../resources/cluster/cluster_endpoint.ts";
import { ClusterMachineStatus } from "../../../resources/cluster/cluster_machine.ts";
import { withEndpoint } from "../../../resources/cluster/own_endpoint.ts";
import {
  LABEL_CACHED_MACHINE,
  LABEL_CLUSTER,
  LABEL_CONTROL_PLANE_ROLE,
  LABEL_WORKER_ROLE,
} from "../../../resources/labels.ts";
import { TalosSessionStatus } from "../../../resources/talos/talos_session.ts";
import { TalosKubePrismConfig } from "../../../resources/talos_cache/cluster.ts";
import { TalosMachineStatus } from "../../../resources/talos_cache/runtime.ts";
import { parseConfig } from "../../config/parse_config.ts";
import { diagnose } from "./diagnose.ts";

const BALANCER = { host: "fdae:41e4:649b:9303::1", port: 10000 };
const BALANCER_URL = `https://[${BALANCER.host}]:${BALANCER.port}`;
const OWN = { host: "k8s.example.org", port: 6443 };

const config = parseConfig(JSON.stringify({
  machineApiAdvertisedUrl: "grpc://batuta.example.org:8090",
  wireguard: { advertisedEndpoint: "batuta.example.org:50180" },
  state: { sqlite: { path: "/state.sqlite" }, key: { env: "KEY" } },
  talosVersions: [{ version: "1.12.11", kubernetes: ["1.34.1"] }],
}));

/** A worker that depends on the server. Without endpoints, KubePrism is off. */
const EXPOSED = {
  endpoints: [BALANCER],
  hasOwnEndpoint: false,
  role: LABEL_WORKER_ROLE as string,
  isMemberReady: true,
  connected: true,
  stage: Stage.MACHINE_STAGE_RUNNING,
  ready: true,
  ageMs: 61_000,
};

async function findingsOf(changes: Partial<typeof EXPOSED>) {
  const { endpoints, role, connected, stage, ready, ...rest } = { ...EXPOSED, ...changes };
  const state = createState({ store: openMemoryStore() }, []);
  await putResource(state, Cluster, {
    id: "prod",
    annotations: rest.hasOwnEndpoint
      ? withEndpoint({}, BALANCER_URL, `https://${OWN.host}:${OWN.port}`)
      : {},
    spec: { talosVersion: "1.12.11", kubernetesVersion: "1.34.1" },
  });
  const spec = { siderolinkEndpoint: BALANCER_URL };
  await putResource(state, LoadBalancerConfig, { id: "prod", spec });
  for (const id of ["w1", "w2"]) {
    await putResource(state, ClusterMachineStatus, {
      id,
      labels: { [LABEL_CLUSTER]: "prod", [role]: "" },
      spec: { ready: rest.isMemberReady },
    });
    await putResource(state, TalosSessionStatus, { id, spec: { connected } });
    const copy = { id: `${id}/x`, labels: { [LABEL_CACHED_MACHINE]: id } };
    await putResource(state, TalosMachineStatus, { ...copy, spec: { stage, status: { ready } } });
    if (endpoints.length === 0) continue;
    await putResource(state, TalosKubePrismConfig, { ...copy, spec: { endpoints } });
  }
  const { findings } = await diagnose({
    ...{ state, config, configPath: undefined, problems: [], nowMs: Date.now() + rest.ageMs },
    expiries: () => [],
    readsAll: () => true,
  });
  return findings.filter(({ code }) => code === "WorkersDependOnServer");
}

Deno.test("the doctor warns of workers that know only the server's load balancer", async () => {
  for (
    const [changes, cause] of [
      [{}, /w1.*w2.*discovered no control plane.*NotReady/],
      [{ hasOwnEndpoint: true }, /discovered no control plane/],
      [{ endpoints: [] }, /KubePrism is off/],
    ] satisfies [Partial<typeof EXPOSED>, RegExp][]
  ) {
    const findings = await findingsOf(changes);
    deepStrictEqual(
      findings.map(({ cluster, isSerious, commands }) => [cluster, isSerious, ...commands]),
      [["prod", false, "batuta ctl cluster set prod --control-plane-endpoint URL"]],
    );
    match(findings[0]?.message ?? "", cause);
  }
});

Deno.test("the doctor does not warn of a worker with another way, or without settled evidence", async () => {
  const cases: Partial<typeof EXPOSED>[] = [
    { endpoints: [BALANCER, { host: "192.0.2.1", port: 6443 }] },
    { endpoints: [OWN], hasOwnEndpoint: true },
    { endpoints: [], hasOwnEndpoint: true },
    { role: LABEL_CONTROL_PLANE_ROLE },
    { isMemberReady: false },
    { connected: false },
    { connected: false, endpoints: [] },
    { stage: Stage.MACHINE_STAGE_BOOTING },
    { ready: false },
    { ageMs: 0 },
    { ageMs: 0, endpoints: [] },
  ];
  for (const changes of cases) {
    deepStrictEqual(await findingsOf(changes), [], JSON.stringify(changes));
  }
});
