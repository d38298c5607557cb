// SPDX-License-Identifier: AGPL-3.0-or-later

import assert from "node:assert/strict";
import { fromBinary } from "@bufbuild/protobuf";
import { KubePrismConfigSpecSchema } from "../../proto/gen/talos/resource/k8s_pb.ts";
import { applyTo } from "../boot/activate.ts";
import { type Boot, createBoot } from "../boot/boot.ts";
import { readMachineConfig } from "../machine_config.ts";
import { createCore } from "../machine_options.ts";
import { createWorld } from "../world.ts";
import { runDiscovery } from "./discovery.ts";

function configure(boot: Boot, type: string, isOn = true): void {
  const text = `version: v1alpha1
machine: {type: ${type}, features: {kubePrism: {enabled: ${isOn}}}}
cluster:
  controlPlane: {endpoint: "https://[fdae::1]:10000"}
  discovery: {enabled: true}
`;
  applyTo(boot, readMachineConfig(text));
}

function endpointsOf({ resources }: Boot): string[] | undefined {
  const kind = { namespace: "k8s", type: "KubePrismConfigs.kubernetes.talos.dev" };
  const [config] = resources.state.snapshot(kind);
  return config && fromBinary(KubePrismConfigSpecSchema, config.protoSpec).endpoints
    .map(({ host, port }) => `${host} ${port}`);
}

Deno.test("KubePrism has the cluster's endpoint, and the control planes that discovery finds", async () => {
  const cluster = createWorld().cluster("c");
  const stop = new AbortController();
  const running: Promise<void>[] = [];
  const start = (type: string, isAirGapped = false): Boot => {
    const boot = createBoot({ ...createCore({ kernelArgs: "" }), isAirGapped }, stop.signal);
    configure(boot, type);
    running.push(runDiscovery(boot, cluster));
    return boot;
  };
  const [early, plane] = [start("worker"), start("controlplane")];
  const [late, isolated] = [start("worker"), start("worker", true)];
  const [balancer, found] = ["fdae::1 10000", `${plane.core.hardware.address} 6443`];
  assert.deepEqual([early, late, plane, isolated].map(endpointsOf), [
    [balancer, found],
    [balancer, found],
    [balancer, "localhost 6443", found],
    [balancer],
  ]);
  configure(late, "worker", false);
  assert.equal(endpointsOf(late), undefined);
  stop.abort();
  await Promise.allSettled(running);
});
