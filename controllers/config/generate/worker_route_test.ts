// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, ok, strictEqual } from "node:assert/strict";
import type { Resource } from "../../../lib/cosi/resource.ts";
import { fakeResource } from "../../../lib/cosi/testing.ts";
import { GateState } from "../../../proto/gen/batuta/controller_state_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterConfigVersion } from "../../../resources/cluster/cluster_identity.ts";
import { SETTINGS } from "../../../resources/cluster/settings.ts";
import {
  ClusterMachineConfig,
  ClusterMachineConfigStatus,
} from "../../../resources/config/machine_config.ts";
import { SiteRevision } from "../../../resources/site/site.ts";
import { configFacts, parseDocuments } from "../../../talos/config/documents.ts";
import { changedSettings } from "../../../talos/config/effects/settings.ts";
import { listHostAddresses } from "../../../talos/config/generate/testing.ts";
import { redactedText } from "../config_text.ts";
import { generateMember, type MemberInputs, textOf } from "./testing_member.ts";

type Config = Resource<typeof ClusterMachineConfig>;

const [BALANCER, NAME] = ["https://[fd00::1]:1", "https://control-plane.batuta.internal:6443"];
const [ONE, TWO, SERVER] = ["192.0.2.1", "192.0.2.2", "fdae:41e4:649b:9303::1"];

function worker(controlPlanes: string[], more: MemberInputs = {}): Config {
  const { contract = "v1.13" } = more;
  const version = fakeResource(ClusterConfigVersion, "c", {
    version: contract,
    bootsWithoutServer: true,
  });
  return generateMember({ isWorker: true, version, controlPlanes, ...more });
}

function routeOf(config: Config): unknown[] {
  const documents = parseDocuments(textOf(config));
  return [configFacts(documents).endpoint, ...listHostAddresses(documents)];
}

function running(config: Config, more: object = {}) {
  return fakeResource(ClusterMachineConfigStatus, "m", {
    clusterMachineConfigSha256: "a",
    redactedCurrentMachineConfig: redactedText(config.spec.data),
    ...more,
  });
}

Deno.test("only a worker that would use the load balancer gets the name", () => {
  deepStrictEqual(routeOf(worker([ONE, TWO])), [NAME, ONE, TWO, SERVER]);
  deepStrictEqual(routeOf(worker([ONE], { isWorker: false })), [BALANCER]);
  deepStrictEqual(routeOf(generateMember({ isWorker: true, controlPlanes: [ONE] })), [BALANCER]);
  const annotations = { [SETTINGS.endpoint.key]: "https://192.0.2.10:6443" };
  const withVip = worker([ONE], { cluster: fakeResource(Cluster, "c", {}, { annotations }) });
  deepStrictEqual(routeOf(withVip), ["https://192.0.2.10:6443"]);
  ok(textOf(withVip).includes("bootTimeout: 2m0s"));
});

Deno.test("a running worker gets the name only after its host entries have passed the gate", () => {
  const old = generateMember({ isWorker: true });
  const first = worker([ONE], { current: old, status: running(old) });
  deepStrictEqual([routeOf(first), first.spec.origin?.isFirstStep], [
    [BALANCER, ONE, SERVER],
    true,
  ]);
  const inGate = running(first, { gate: GateState.PENDING });
  strictEqual(textOf(worker([ONE], { current: first, status: inGate })), textOf(first));
  const second = worker([ONE], { current: first, status: running(first) });
  deepStrictEqual([routeOf(second), second.spec.origin?.isFirstStep], [[NAME, ONE, SERVER], false]);
  // The gate opens again before the second configuration is applied.
  strictEqual(textOf(worker([ONE], { current: second, status: inGate })), textOf(second));
  const back = generateMember({ isWorker: true, current: second, status: running(second) });
  strictEqual(textOf(back), textOf(old));
});

Deno.test("no step reboots a worker, also behind a proxy, and a new list is inert", () => {
  const { spec } = fakeResource(SiteRevision, "1", { proxy: { url: "http://proxy.example:3128" } });
  const texts = ["machine: {network: {extraHostEntries: [{ip: 192.0.2.1, aliases: [nas]}]}}"];
  for (const contract of ["v1.11", "v1.14"]) {
    const inputs = { contract, texts, site: { revision: "1", settings: spec, secrets: new Map() } };
    const old = textOf(generateMember({ isWorker: true, ...inputs }));
    const [one, two] = [textOf(worker([ONE], inputs)), textOf(worker([TWO], inputs))];
    const conversion = changedSettings(old, one);
    strictEqual(conversion.length, 3);
    ok(conversion.every(({ effect }) => !effect.reboot && !effect.canaryReboot && !effect.isTried));
    deepStrictEqual(changedSettings(one, two).map(({ effect }) => effect.isInert), [true]);
    const edited = changedSettings(one, one.replace("- nas", "- other"));
    deepStrictEqual(edited.map(({ effect }) => effect.isTried), [true]);
  }
});

Deno.test("the second step needs no canary, so a conversion drains no further worker", () => {
  for (const contract of ["v1.11", "v1.13", "v1.14"]) {
    const old = generateMember({ isWorker: true, contract });
    const first = worker([ONE], { contract, current: old, status: running(old) });
    const second = worker([ONE], { contract, current: first, status: running(first) });
    const areInert = (from: Config, to: Config) =>
      changedSettings(textOf(from), textOf(to)).map(({ effect }) => effect.isInert === true);
    deepStrictEqual([areInert(first, second), areInert(second, first)], [[true], [false]]);
  }
});

Deno.test("a new list keeps a configuration of an older generator", () => {
  const made = worker([ONE]);
  const text = textOf(made).replace("diskQuotaSupport: true", "diskQuotaSupport: false");
  const data = new TextEncoder().encode(text);
  const current = fakeResource(ClusterMachineConfig, "m", { ...made.spec, data });
  const next = worker([TWO], { current, status: running(current) });
  strictEqual(textOf(next), text.replace(ONE, TWO));
});

Deno.test("a new list does not retry a configuration that the machine has refused", () => {
  const [good, texts] = [worker([ONE]), ["machine: {network: {nameservers: [192.0.2.53]}}"]];
  const current = worker([ONE], { texts, current: good, status: running(good) });
  const status = running(good, {
    lastConfigError: "rolled back",
    clusterMachineConfigVersion: String(current.metadata.version),
  });
  deepStrictEqual(worker([TWO], { texts, current, status }).spec, current.spec);
  deepStrictEqual(routeOf(worker([TWO], { current, status })), [NAME, TWO, SERVER]);
});
