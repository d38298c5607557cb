// SPDX-License-Identifier: AGPL-3.0-or-later

// A kept configuration would silently ignore an input that is neither hashed nor a server setting.

import { notStrictEqual, strictEqual } from "node:assert/strict";
import { fakeResource } from "../../../lib/cosi/testing.ts";
import { RotationStep } from "../../../proto/gen/batuta/controller_state_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterConfigVersion } from "../../../resources/cluster/cluster_identity.ts";
import { LoadBalancerConfig } from "../../../resources/cluster/cluster_endpoint.ts";
import { SETTINGS, settingsOf } from "../../../resources/cluster/settings.ts";
import {
  ClusterMachineConfig,
  ClusterMachineConfigPatch,
  ClusterMachineConfigStatus,
  MachineConfigGenOption,
} from "../../../resources/config/machine_config.ts";
import { ConfigSecret } from "../../../resources/config/config_secret.ts";
import { ANNOTATION_IMAGE_SOURCES, ANNOTATION_SECRETS } from "../../../resources/labels.ts";
import { MachineInstallDiskStatus } from "../../../resources/machine/installation.ts";
import { SiteRevision } from "../../../resources/site/site.ts";
import { diffTexts } from "../../../talos/config/diff.ts";
import type { ConfigFacts } from "./config_inputs.ts";
import { generateMember, type MemberInputs, secretsAt, textOf } from "./testing_member.ts";

const status = fakeResource(ClusterMachineConfigStatus, "m", { clusterMachineConfigSha256: "a" });
const STEPS = Object.values(RotationStep).filter((step) => typeof step === "number").slice(1);

function annotated(...settings: (readonly [keyof typeof SETTINGS, string])[]): MemberInputs {
  const annotations = Object.fromEntries(settings.map(([name, to]) => [SETTINGS[name].key, to]));
  const cluster = fakeResource(Cluster, "c", {}, { annotations });
  return { cluster, settings: settingsOf(cluster.metadata) };
}

function withSecret(value: string): MemberInputs {
  const patches = { patches: ["machine: {env: {A: $(secret:@s)}}"], patchIds: ["p"] };
  const annotations = { [ANNOTATION_SECRETS]: "s" };
  return {
    patches: fakeResource(ClusterMachineConfigPatch, "m", patches, { annotations }),
    configSecrets: [fakeResource(ConfigSecret, "c/s", { value })],
  };
}

/** For each input, series of changes that start from the default. A new input needs an entry. */
function seriesOf(version: string): Record<keyof ConfigFacts | "machine", MemberInputs[][]> {
  const each = (...changes: MemberInputs[]) => changes.map((change) => [change]);
  const featuring = (features: object) => ({ cluster: fakeResource(Cluster, "c", { features }) });
  const pinned = (more: object) => {
    const sources = JSON.stringify({
      factory: "https://f.example",
      installerImage: "f.example/i:1",
      ...more,
    });
    const annotations = { [ANNOTATION_IMAGE_SOURCES]: sources };
    return { version: fakeResource(ClusterConfigVersion, "c", { version }, { annotations }) };
  };
  const login = (value: string) => ({
    factory: { host: "factory.example", username: "u", password: { value, version: 1 } },
  });
  const site = (server: string) => {
    const { spec } = fakeResource(SiteRevision, "1", { timeServers: [server] });
    return { site: { revision: "1", settings: spec, secrets: new Map() } };
  };
  const listing = (...controlPlanes: string[]) => ({
    version: fakeResource(ClusterConfigVersion, "c", { version, bootsWithoutServer: true }),
    controlPlanes,
  });
  const endpoint = ["endpoint", "https://k8s.example:6443"] as const;
  const issuer = ["issuer", "https://old.example:6443"] as const;
  const installImage = { talosVersion: "v1.13.9", platform: "metal", schematicId: "other" };
  const siderolinkEndpoint = "https://[fd00::1]:2";
  return {
    machine: each(
      { kubernetesVersion: "1.35.0" },
      { components: { versions: { "kube-apiserver": "1.35.0" }, known: ["1.34.1", "1.35.0"] } },
    ),
    cluster: [
      ...each(
        featuring({ diskEncryption: true }),
        featuring({ disablePublicDiscoveryService: true }),
        annotated(["talosClusterName", "other"]),
        annotated(["podAdmin", "keep"]),
      ),
      [annotated(endpoint), annotated(endpoint, issuer), annotated(issuer)],
    ],
    settings: version === "v1.14" ? each(annotated(["secretDocuments", "none"])) : [],
    secrets: (["os", "k8s"] as const).map((ca) =>
      STEPS.map((at) => ({ secrets: secretsAt(at, ca) }))
    ),
    version: each(
      pinned({ kubernetesRegistry: "mirror.example" }),
      pinned({ discoveryEndpoint: "https://d.example" }),
      pinned({ loadsBridge: true }),
    ),
    factory: [[login("first"), login("second")]],
    balancer: each({ balancer: fakeResource(LoadBalancerConfig, "c", { siderolinkEndpoint }) }),
    controlPlanes: [[listing("192.0.2.1"), listing("192.0.2.2", "2001:db8::3"), {}]],
    joinConfig: each({ joinToken: "renewed" }),
    genOptions: each({ genOptions: fakeResource(MachineConfigGenOption, "m", { installImage }) }),
    installDisk: each({
      installDisk: fakeResource(MachineInstallDiskStatus, "m", { disk: "/dev/vdb" }),
    }),
    patches: each({ texts: ["machine: {nodeLabels: {a: b}}"] }),
    configSecrets: [[withSecret("first"), withSecret("second")]],
    site: [[site("a.example"), site("b.example")]],
    // Its values arrive in the text of the patches.
    assignment: [],
    // These reach a running machine only with another change, or before its upgrade.
    boot: [],
    upgrade: [],
    // These reach no setting.
    credentials: [],
    current: [],
    status: [],
  };
}

/** What an older generator made of the same inputs. */
function older(text: string): string {
  return text.replace("diskQuotaSupport: true", "diskQuotaSupport: false");
}

for (const [contract, isWorker] of [["v1.13", false], ["v1.14", false], ["v1.13", true]] as const) {
  const role = isWorker ? "worker" : "control plane";
  Deno.test(`each input takes effect on the outdated configuration of a ${contract} ${role}`, () => {
    const start = generateMember({ contract, isWorker }).spec;
    for (const [name, all] of Object.entries(seriesOf(contract))) {
      for (const series of all) {
        let before = start;
        for (const [at, change] of series.entries()) {
          const inputs = { contract, isWorker, ...change };
          const fresh = generateMember({ ...inputs, status });
          strictEqual(fresh.spec.generationError, "", name);
          const data = new TextEncoder().encode(older(new TextDecoder().decode(before.data)));
          const current = fakeResource(ClusterMachineConfig, "m", { ...before, data });
          const result = textOf(generateMember({ ...inputs, status, current }));
          const missing = diffTexts(older(result), older(textOf(fresh)));
          strictEqual(missing, "", `${name}, step ${at}: ${missing.slice(0, 400)}`);
          notStrictEqual(older(textOf(fresh)), textOf(fresh));
          before = fresh.spec;
        }
      }
    }
  });
}
