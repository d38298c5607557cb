// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, ok, strictEqual } from "node:assert/strict";
import { parseDocument } from "yaml";
import { messageOf } from "../../../lib/base/reason.ts";
import { fakeResource } from "../../../lib/cosi/testing.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import {
  ClusterConfigVersion,
  ClusterSecret,
} from "../../../resources/cluster/cluster_identity.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import { LoadBalancerConfig } from "../../../resources/cluster/cluster_endpoint.ts";
import { settingsOf } from "../../../resources/cluster/settings.ts";
import {
  ClusterMachineConfigPatch,
  MachineConfigGenOption,
} from "../../../resources/config/machine_config.ts";
import { ConfigSecret } from "../../../resources/config/config_secret.ts";
import { ANNOTATION_SECRETS, LABEL_CLUSTER } from "../../../resources/labels.ts";
import { MachineJoinConfig } from "../../../resources/link/join_config.ts";
import { MachineInstallDiskStatus } from "../../../resources/machine/installation.ts";
import { TalosConfig } from "../../../resources/talos/talos_session.ts";
import { bundleToJson, generateBundle } from "../../../talos/config/secrets/bundle.ts";
import { parseContract } from "../../../talos/config/contract.ts";
import { type ConfigFacts, planClusterMachineConfig } from "./config_plan.ts";
import { generateMember, textOf } from "./testing_member.ts";
import { discoveryEndpointsOf, parseDocuments } from "../../../talos/config/documents.ts";

const ID = "1d4f0c6e-0000-4000-8000-000000000001";

const NOTHING: ConfigFacts = {
  cluster: undefined,
  secrets: undefined,
  version: undefined,
  credentials: undefined,
  balancer: undefined,
  controlPlanes: undefined,
  joinConfig: undefined,
  genOptions: undefined,
  installDisk: undefined,
  patches: undefined,
  assignment: undefined,
  configSecrets: [],
  site: undefined,
  settings: settingsOf(),
  factory: undefined,
  current: undefined,
  status: undefined,
  boot: undefined,
  upgrade: undefined,
};

Deno.test("planClusterMachineConfig() waits for each missing input in order", () => {
  const facts: Partial<ConfigFacts>[] = [
    {},
    { version: fakeResource(ClusterConfigVersion, "c", { version: "v1.12" }) },
    { secrets: fakeResource(ClusterSecret, "c", {}) },
    // A configured machine accepts no calls without these credentials.
    { credentials: fakeResource(TalosConfig, "c", {}) },
    { balancer: fakeResource(LoadBalancerConfig, "c", { bindPort: "10000" }) },
  ];
  const reasons: string[] = [];
  let known = NOTHING;
  for (const more of facts) {
    known = { ...known, ...more };
    const plan = planClusterMachineConfig(fakeResource(ClusterMachine, ID, {}), known, {
      factoryHost: "factory.example",
      template: undefined,
    });
    reasons.push(plan.kind === "wait" ? messageOf(plan.reason) : plan.kind);
  }
  deepStrictEqual(reasons, [
    "waiting for the cluster's Talos version contract",
    "waiting for the cluster's secrets",
    "waiting for the cluster's Talos credentials",
    "waiting for the cluster's load balancer port",
    "waiting for the machine's join configuration",
  ]);
});

async function planWorker(more: Partial<ConfigFacts>, kubernetesVersion = "1.29.0") {
  const bundle = await generateBundle({ contract: parseContract("v1.6"), nowMs: Date.now() });
  const data = new TextEncoder().encode(bundleToJson(bundle));
  return planClusterMachineConfig(
    fakeResource(ClusterMachine, ID, { kubernetesVersion }, { labels: { [LABEL_CLUSTER]: "c" } }),
    {
      ...NOTHING,
      secrets: fakeResource(ClusterSecret, "c", { data }),
      version: fakeResource(ClusterConfigVersion, "c", { version: "v1.6" }),
      credentials: fakeResource(TalosConfig, "c", {}),
      balancer: fakeResource(LoadBalancerConfig, "c", {
        bindPort: "10000",
        siderolinkEndpoint: "https://[fdae::1]:10000",
      }),
      joinConfig: fakeResource(MachineJoinConfig, ID, { config: { config: "debug: false" } }),
      genOptions: fakeResource(MachineConfigGenOption, ID, {
        installImage: { talosVersion: "v1.6.0", platform: "metal", schematicId: "s" },
      }),
      installDisk: fakeResource(MachineInstallDiskStatus, ID, { disk: "/dev/vda" }),
      patches: fakeResource(ClusterMachineConfigPatch, ID, {}),
      ...more,
    },
    { factoryHost: "factory.example", template: undefined },
  );
}

/** The configuration of a worker as the server generates it. */
async function generated(more: Partial<ConfigFacts>) {
  const plan = await planWorker(more);
  strictEqual(plan.kind, "write");
  return parseDocument(
    new TextDecoder().decode(plan.kind === "write" ? plan.spec.data : undefined),
  );
}

Deno.test("planClusterMachineConfig() disables the public discovery service on request", async () => {
  const discoveryOf = async (disablePublicDiscoveryService: boolean): Promise<unknown> => {
    const cluster = fakeResource(Cluster, "c", { features: { disablePublicDiscoveryService } });
    return (await generated({ cluster })).getIn(["cluster", "discovery", "enabled"]);
  };
  deepStrictEqual([await discoveryOf(false), await discoveryOf(true)], [true, false]);
});

Deno.test("planClusterMachineConfig() uses the cluster's own endpoint", async () => {
  const annotations = { "batuta.altlinux.org/endpoint": "https://K8s.example:6443" };
  const config = await generated({ cluster: fakeResource(Cluster, "c", {}, { annotations }) });
  strictEqual(config.getIn(["cluster", "controlPlane", "endpoint"]), "https://K8s.example:6443");
});

Deno.test("planClusterMachineConfig() selects the discovery services in both layouts", async () => {
  const servicesOf = async (contract: string, isEmbedded: boolean, isPublic: boolean) => {
    const plan = await planWorker({
      version: fakeResource(ClusterConfigVersion, "c", {
        version: contract,
        allowsEmbeddedDiscovery: true,
      }),
      cluster: fakeResource(Cluster, "c", {
        features: {
          useEmbeddedDiscoveryService: isEmbedded,
          disablePublicDiscoveryService: !isPublic,
        },
      }),
    }, "1.34.1");
    const spec = plan.kind === "write" ? plan.spec : {};
    strictEqual(spec.generationError, undefined);
    return discoveryEndpointsOf(parseDocuments(new TextDecoder().decode(spec.data)));
  };
  const [embedded, open] = ["http://[fdae:41e4:649b:9303::1]:8093", "https://discovery.talos.dev"];
  for (const contract of ["v1.13", "v1.14"]) {
    const withPublic = contract === "v1.14" ? [open, embedded] : [embedded];
    deepStrictEqual(await servicesOf(contract, true, true), withPublic);
    deepStrictEqual(await servicesOf(contract, true, false), [embedded]);
    deepStrictEqual(await servicesOf(contract, false, true), [open]);
    deepStrictEqual(await servicesOf(contract, false, false), []);
  }
});

Deno.test("planClusterMachineConfig() names the disk that was found, never the selector", async () => {
  const selector = "machine: {install: {diskSelector: {type: hdd}, wipe: true}}";
  const patches = fakeResource(ClusterMachineConfigPatch, ID, { patches: [selector] });
  const config = await generated({ patches });
  strictEqual(config.getIn(["machine", "install", "disk"]), "/dev/vda");
  strictEqual(config.getIn(["machine", "install", "wipe"]), true);
  strictEqual(config.hasIn(["machine", "install", "diskSelector"]), false);
});

Deno.test("planClusterMachineConfig() names the patch that makes the configuration invalid", async () => {
  const good = "machine: {nodeLabels: {a: b}}";
  const bad = "machine: {nodeLabels: {c: not valid}}";
  const fix = "machine: {nodeLabels: {c: valid}}";
  const cases = [
    [[bad], "p0"],
    [[bad, good, good], "p0"],
    [[good, good, bad, good], "p2"],
    [[good, "machine: {noSuchKey: 1}"], "p1"],
    [[bad, fix, good], undefined],
  ] as const;
  for (const [texts, culprit] of cases) {
    const patchIds = texts.map((_, at) => `p${at}`);
    const patches = fakeResource(ClusterMachineConfigPatch, ID, { patches: [...texts], patchIds });
    const plan = await planWorker({
      patches,
      version: fakeResource(ClusterConfigVersion, "c", { version: "v1.12" }),
    });
    ok(plan.kind === "write");
    strictEqual(plan.blockers?.[0]?.id, culprit, messageOf(plan.waiting));
    strictEqual(
      messageOf(plan.waiting).endsWith(`(config patch "${culprit}")`),
      culprit !== undefined,
    );
  }
});

Deno.test("planClusterMachineConfig() waits for a secret, and never quotes an invalid value", async () => {
  const data = "machine: {network: {interfaces: [{interface: eth0, addresses: [$(secret:@ip)]}]}}";
  const patches = fakeResource(ClusterMachineConfigPatch, ID, { patches: [data] }, {
    annotations: { [ANNOTATION_SECRETS]: "ip" },
  });
  const planWith = (...values: string[]) =>
    planWorker({
      patches,
      configSecrets: values.map((value) => fakeResource(ConfigSecret, "c/ip", { value })),
    });
  const missing = await planWith();
  strictEqual(missing.kind === "wait" && missing.reason.code, "SecretNotFound");
  const errors = [await planWith("192.0.2.1/24"), await planWith("zq9wk4")]
    .map((plan) => plan.kind === "write" ? plan.spec.generationError ?? "" : plan.kind);
  strictEqual(errors[0], "");
  ok(errors[1]?.includes("value of a secret") && !errors[1].includes("zq9wk4"), String(errors[1]));
});

Deno.test("planClusterMachineConfig() names no machine after a variable that has no pattern", async () => {
  const plan = await planWorker({
    patches: fakeResource(ClusterMachineConfigPatch, ID, {
      patches: ["machine: {network: {hostname: $(machine:hostname)}}"],
      patchIds: ["name"],
    }),
  });
  const { generationError = "", hostname } = plan.kind === "write" ? plan.spec : {};
  match(generationError, /hostname-pattern.*config patch "name"/);
  strictEqual(hostname, undefined);
});

Deno.test("planClusterMachineConfig() drops an install section on contract 1.14, or refuses it", () => {
  const generate = (fields: string) =>
    generateMember({ contract: "v1.14", texts: [`machine: {install: {${fields}}}`] });
  const plain = textOf(generateMember({ contract: "v1.14" }));
  for (const fields of ["disk: /dev/vda, wipe: false", "wipe: true", "diskSelector: {type: ssd}"]) {
    strictEqual(textOf(generate(fields)), plain);
  }
  match(generate("extraKernelArgs: [a]").spec.generationError, /cannot use extraKernelArgs.*"p0"/);
});
