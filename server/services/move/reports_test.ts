// SPDX-License-Identifier: AGPL-3.0-or-later

/** The reasons to refuse a move or a detach. @module */

import assert from "node:assert/strict";
import { KMS_ENDPOINT } from "../../../lib/base/tunnel.ts";
import type { ResourceType } from "../../../lib/cosi/resource.ts";
import type { StateCore } from "../../../lib/cosi/state/core.ts";
import {
  type Content,
  peekResource,
  putResource,
  removeResource,
} from "../../../lib/cosi/typed.ts";
import { DisruptionPurpose } from "../../../proto/gen/batuta/disruption_pb.ts";
import { ACCESS_POLICY_ID, AccessPolicy } from "../../../resources/auth/access_policy.ts";
import { ORPHANED_ACCESS_ID, OrphanedAccess } from "../../../resources/auth/orphaned_access.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterConfigVersion } from "../../../resources/cluster/cluster_identity.ts";
import { ClusterMachineIdentity } from "../../../resources/cluster/cluster_machine.ts";
import { ClusterImportStatus, ClusterMove } from "../../../resources/cluster/handover.ts";
import { ClusterStatus, OngoingTask } from "../../../resources/cluster/cluster_statuses.ts";
import { decideSources, formatSources } from "../../../resources/cluster/image_sources.ts";
import { LoadBalancerConfig } from "../../../resources/cluster/cluster_endpoint.ts";
import { MachineSet, MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { SETTINGS } from "../../../resources/cluster/settings.ts";
import {
  ClusterMachineConfig,
  ClusterMachineConfigStatus,
} from "../../../resources/config/machine_config.ts";
import { ConfigPatch } from "../../../resources/config/config_patch.ts";
import { ConfigSecret } from "../../../resources/config/config_secret.ts";
import {
  ANNOTATION_CLUSTER_LOCKED,
  ANNOTATION_IMAGE_SOURCES,
  ANNOTATION_IMPORT_IN_PROGRESS,
  ANNOTATION_MANAGED_BY_GITOPS,
  LABEL_HARDWARE_UUID,
  LABEL_INFRA_PROVIDER_ID,
  LABEL_MACHINE,
  LABEL_MACHINE_SET,
  LABEL_WORKER_ROLE,
} from "../../../resources/labels.ts";
import { Link } from "../../../resources/link/link.ts";
import { MachineRevocation } from "../../../resources/link/admission.ts";
import { Machine, MachineClass } from "../../../resources/machine/machine.ts";
import {
  ClusterHookStatus,
  DisruptionRequest,
  MachineDisruption,
} from "../../../resources/maintenance/disruption.ts";
import { RISK_POLICY_ID, RiskAcknowledgement, RiskPolicy } from "../../../resources/risk/risk.ts";
import { ClusterSite, SiteRevision, SiteSecret } from "../../../resources/site/site.ts";
import { StagedUpgrade } from "../../../resources/staged_upgrades/staged_upgrade.ts";
import { FeaturesConfig } from "../../../resources/system/server.ts";
import { OfferedTalosVersion } from "../../../resources/talos/talos_version.ts";
import { reportDetach } from "../export/detach_report.ts";
import { exportMachine } from "../export/service.ts";
import { describeCluster } from "./contents.ts";
import { requireOwnResources } from "./receive.ts";
import { reportSending } from "./source_report.ts";
import { findTargetBlockers } from "./target_report.ts";
import { configure, emptyServer, IN_CLUSTER, MOVE, serverWithCluster, SPEC } from "./testing.ts";
import { arrivalsOf, localSettingsOf } from "./translate.ts";

type Change = (state: StateCore) => Promise<void>;
/** A change, and the only blocker that it causes. */
type Case = readonly [Change, RegExp];

const OWN_ENDPOINT = { [SETTINGS.endpoint.key]: "https://k8s.example.org:6443" };

function put<T extends ResourceType>(type: T, id: string, content: Content<T>): Change {
  return (state) => putResource(state, type, { id, ...content });
}

function annotated(annotations: Record<string, string>): Change {
  return put(Cluster, "c", { spec: SPEC, annotations: { ...OWN_ENDPOINT, ...annotations } });
}

function clusterOf(state: StateCore) {
  const cluster = peekResource(state, Cluster, "c");
  assert.ok(cluster);
  return cluster;
}

async function assertBlockers(
  cases: readonly Case[],
  find: (change: Change) => Promise<readonly string[]>,
) {
  assert.deepEqual(await find(() => Promise.resolve()), []);
  for (const [change, pattern] of cases) {
    const blockers = await find(change);
    assert.match(blockers.join(), pattern);
    assert.equal(blockers.length, 1, blockers.join("\n"));
  }
}

/** The machine runs its generated configuration, which lacks a patch. */
function holdPatch(state: StateCore): Promise<void> {
  const config = peekResource(state, ClusterMachineConfig, "m");
  assert.ok(config);
  const spec = { data: config.spec.data, origin: { heldPatches: ["bad"] } };
  return putResource(state, ClusterMachineConfig, { id: "m", spec });
}

const COMMON: readonly Case[] = [
  [
    put(OngoingTask, "t", { spec: { title: "upgrade" }, labels: IN_CLUSTER }),
    /in progress \(upgrade/,
  ],
  [put(ClusterMachineConfigStatus, "m", { spec: {} }), /not rolled out/],
  [holdPatch, /not rolled out/],
  [
    put(ClusterHookStatus, "c", { spec: { runs: [{ hook: "noout" }] } }),
    /hook "noout" has not ended/,
  ],
  [put(Link, "m", { spec: {}, labels: { [LABEL_INFRA_PROVIDER_ID]: "pve" } }), /provider "pve"/],
  [annotated({ [ANNOTATION_MANAGED_BY_GITOPS]: "git source main" }), /remove the source/],
  [
    (state) =>
      configure(state, {
        machine: {
          systemDiskEncryption: {
            state: { provider: "luks2", keys: [{ slot: 0, kms: { endpoint: KMS_ENDPOINT } }] },
          },
        },
      }),
    /KMS/,
  ],
  [
    (state) =>
      configure(state, {
        machine: { network: { kubespan: { enabled: true } } },
        cluster: {
          discovery: {
            registries: { service: { endpoint: "http://[fdae:41e4:649b:9303::1]:8093" } },
          },
        },
      }),
    /KubeSpan/,
  ],
];

Deno.test("the source names each reason why a cluster cannot move", () =>
  assertBlockers([
    ...COMMON,
    [annotated({ [ANNOTATION_CLUSTER_LOCKED]: "" }), /cluster unlock c/],
    [put(ClusterStatus, "c", { spec: {} }), /not ready/],
    [put(StagedUpgrade, "all", { spec: { clusters: [{ name: "c" }] } }), /staged upgrade "all"/],
    [async (state) => {
      const spec = { machineAllocation: { name: "big", machineCount: 0 } };
      await put(MachineSet, "pool", { spec, labels: IN_CLUSTER })(state);
      const labels = { ...IN_CLUSTER, [LABEL_MACHINE_SET]: "pool" };
      await put(MachineSetNode, "m", { spec: {}, labels })(state);
    }, /pool is above its size/],
    [put(Machine, "m", { spec: {} }), /^m: .*not connected/],
    [put(DisruptionRequest, "m", { spec: {} }), /a drain or a reboot/],
    [put(MachineSetNode, "worker", { spec: {}, labels: IN_CLUSTER }), /only control plane/],
    [(state) => configure(state, {}, ""), /lacks the server's join URL/],
  ], async (change) => {
    const state = await serverWithCluster();
    await change(state);
    return (await reportSending(state, clusterOf(state))).blockers;
  }));

Deno.test("the server names each reason why a cluster cannot be detached", () =>
  assertBlockers([
    ...COMMON,
    [put(Cluster, "c", { spec: SPEC }), /load balancer/],
    [put(ClusterMove, "c", { spec: MOVE }), /is moving/],
    [async (state) => {
      await put(ClusterMachineIdentity, "m", { spec: { nodename: "m" } })(state);
      const spec = { purpose: DisruptionPurpose.REBOOT };
      await put(MachineDisruption, "m", { spec, labels: IN_CLUSTER })(state);
    }, /nodes wait for their drain/],
    [
      (state) => configure(state, { machine: { time: { servers: ["source"] } } }),
      /only time server/,
    ],
    [(state) => configure(state, { machine: { env: { URL: KMS_ENDPOINT } } }), /tunnel address/],
  ], async (change) => {
    const state = await serverWithCluster();
    for (const each of [annotated({}), change]) await each(state);
    const settings = { builtIn: ["source"], publicDiscovery: undefined, isOffline: true };
    return (await reportDetach(state, clusterOf(state), settings)).blockers;
  }));

Deno.test("only a dry run of a detach or a move passes the lock of an adoption", async () => {
  const state = await serverWithCluster();
  const blockersOf = async (isDryRun: boolean): Promise<string[]> => {
    const settings = { builtIn: [], publicDiscovery: undefined, isOffline: false };
    const reports = [
      await reportDetach(state, clusterOf(state), settings, { isDryRun }),
      await reportSending(state, clusterOf(state), { isDryRun }),
    ];
    return reports.map(({ blockers }) => blockers.join());
  };
  await annotated({ [ANNOTATION_CLUSTER_LOCKED]: "", [ANNOTATION_IMPORT_IN_PROGRESS]: "" })(state);
  assert.deepEqual(await blockersOf(true), ["", ""]);
  for (const each of await blockersOf(false)) assert.match(each, /being adopted/);

  await put(Link, "m", { spec: {}, labels: { [LABEL_INFRA_PROVIDER_ID]: "pve" } })(state);
  for (const each of await blockersOf(true)) assert.match(each, /provider "pve"/);
});

Deno.test("a machine with new hardware is exported and moved with its present UUID", async () => {
  const source = await serverWithCluster();
  assert.equal(exportMachine(source, "m").id, "m");
  await put(Link, "m", { spec: {}, labels: { [LABEL_HARDWARE_UUID]: "board" } })(source);
  assert.equal(exportMachine(source, "m").id, "board");
  const link = arrivalsOf(describeCluster(source, "c", MOVE)).find(({ type }) => type === Link);
  assert.equal(link?.resource.metadata.labels[LABEL_HARDWARE_UUID], "board");
});

Deno.test("the target names each clash", async () => {
  const source = await serverWithCluster();
  await put(MachineClass, "big", { spec: { matchLabels: ["big"] } })(source);
  await put(MachineSet, "pool", {
    spec: { machineAllocation: { name: "big" } },
    labels: { ...IN_CLUSTER, [LABEL_WORKER_ROLE]: "" },
  })(source);
  const cluster = describeCluster(source, "c", MOVE);
  const find = (state: StateCore, sent = cluster, first = 10000) =>
    findTargetBlockers(
      {
        state,
        portRange: { first, last: 20000 },
        decompressor: { decompress: (bytes) => bytes },
      },
      sent,
      arrivalsOf(sent),
    );
  await assertBlockers([
    [put(Cluster, "c", { spec: SPEC }), /already has a cluster "c"/],
    [put(Link, "m", { spec: {} }), /UUID m/],
    [put(MachineRevocation, "m", { spec: {} }), /revoked/],
    [put(LoadBalancerConfig, "other", { spec: { bindPort: "10000" } }), /cluster "other" has/],
    [put(MachineClass, "big", { spec: { matchLabels: ["small"] } }), /class "big" differs/],
    [
      put(ConfigPatch, "old", { spec: {}, labels: { [LABEL_MACHINE]: "m" } }),
      /"old" on the target/,
    ],
    [(state) => removeResource(state, OfferedTalosVersion, SPEC.talosVersion), /not offered/],
  ], async (change) => {
    const state = await emptyServer();
    await change(state);
    return find(state);
  });
  assert.match(find(await emptyServer(), cluster, 10001).join(), /loadBalancer.portRange/);
  assert.match(find(await emptyServer(), { ...cluster, serverVersion: "0.0.1" }).join(), /upgrade/);
  const target = await emptyServer();
  const rules = [{ users: ["bob@example.org"], clusters: ["c"], role: "Operator" }];
  await put(AccessPolicy, ACCESS_POLICY_ID, { spec: { rules } })(target);
  assert.deepEqual(find(target), [], "a rule for a future cluster is no clash");
  await put(OrphanedAccess, ORPHANED_ACCESS_ID, { spec: { clusters: [{ name: "c" }] } })(target);
  const [, risk = ""] = /would inherit .* for bob.*approve (c-\w+)/.exec(find(target).join()) ?? [];
  assert.ok(risk, find(target).join());
  await put(RiskAcknowledgement, risk, { spec: {} })(target);
  assert.deepEqual(find(target), []);
  assert.throws(() => requireOwnResources("other", arrivalsOf(cluster)), /of another one/);
});

Deno.test("a dry run sends no secret, and site settings get the target's revisions", async () => {
  const [source, target] = [await serverWithCluster(), await emptyServer()];
  await put(ConfigSecret, "c/a", { spec: { value: "hidden" }, labels: IN_CLUSTER })(source);
  await put(SiteSecret, "1", { spec: { value: "password" } })(source);
  await put(SiteRevision, "2", { spec: { proxy: { passwordRevision: "1" } } })(source);
  await put(ClusterSite, "c", { spec: { revision: "2" } })(source);
  const cluster = describeCluster(source, "c", MOVE);
  assert.equal(cluster.resources.find(({ id }) => id === "c/a")?.spec.length, 0);
  assert.match(localSettingsOf(target, cluster).blockers.join(), /site.proxy.password/);
  await put(SiteSecret, "7", { spec: { value: "password" } })(target);
  assert.match(localSettingsOf(target, cluster).site?.id ?? "", /^moved-/);
  await put(SiteRevision, "8", { spec: { proxy: { passwordRevision: "7" } } })(target);
  const { pinned, ...rest } = localSettingsOf(target, cluster);
  assert.deepEqual([Object.values(pinned.annotations), rest], [["8"], { blockers: [] }]);
});

Deno.test("a finished image update is not requested again, at any scope", async () => {
  const source = await serverWithCluster();
  const content = {
    spec: {},
    labels: IN_CLUSTER,
    annotations: { [SETTINGS.imageJoinUrl.key]: "1" },
  };
  await put(Cluster, "c", content)(source);
  await put(MachineSet, "set", content)(source);
  await put(MachineSetNode, "m", content)(source);
  const arrivals = arrivalsOf(describeCluster(source, "c", MOVE));
  assert.deepEqual(
    arrivals.flatMap(({ resource }) => Object.keys(resource.metadata.annotations)),
    [],
  );
});

Deno.test("the target learns the installers from before an adoption", async () => {
  const [source, installers] = [await serverWithCluster(), { m: "example.org/own:v1" }];
  await put(ClusterImportStatus, "c", { spec: { installers } })(source);
  const { pinned } = localSettingsOf(await emptyServer(), describeCluster(source, "c", MOVE));
  assert.deepEqual({ ...pinned.installers }, installers);
});

Deno.test("the source names the defaults that a cluster relies on", async () => {
  const source = await serverWithCluster();
  const keys = () => describeCluster(source, "c", MOVE).safeguards;
  assert.deepEqual(keys(), []);
  await put(RiskPolicy, RISK_POLICY_ID, { spec: { deletionProtection: true } })(source);
  const etcdBackupSettings = { defaultInterval: { seconds: 3600n } };
  await put(FeaturesConfig, "features", { spec: { etcdBackupSettings } })(source);
  assert.deepEqual(keys(), ["etcdBackup.defaultInterval", "risks.deletionProtection"]);
  await annotated({
    [SETTINGS.deletionProtection.key]: "true",
    [SETTINGS.defaultBackups.key]: "false",
  })(source);
  assert.deepEqual(keys(), []);
});

Deno.test("a cluster keeps its image factory after the unlock, also without a distribution", async () => {
  const [source, target] = [await serverWithCluster(), await emptyServer()];
  const unset = {
    distribution: "",
    installerImage: "",
    kubernetesRegistry: "",
    discoveryEndpoint: "",
    credentialsRevision: 0,
  };
  const using = (factory: string) => ({
    spec: {},
    annotations: { [ANNOTATION_IMAGE_SOURCES]: formatSources({ ...unset, factory }) },
  });
  await put(ClusterConfigVersion, "c", using("east"))(source);
  const arrive = async (atMove: string, later: string) => {
    await put(FeaturesConfig, "features", using(atMove))(target);
    const { pinned } = localSettingsOf(target, describeCluster(source, "c", MOVE));
    return decideSources(clusterOf(source), { metadata: pinned }, { metadata: using(later) })
      ?.factory;
  };
  assert.equal(await arrive("west", "west"), "east");
  assert.equal(await arrive("east", "renamed"), "renamed");
});
