// SPDX-License-Identifier: AGPL-3.0-or-later

import { doesNotMatch, match, strictEqual } from "node:assert/strict";
import { startHarness } from "../../../lib/cosi/testing.ts";
import { DISTRIBUTIONS } from "../../../lib/lang/distribution.ts";
import { RuntimeMachineStage as Stage } from "../../../proto/gen/talos/resource/enums_pb.ts";
import { ClusterConfigVersion } from "../../../resources/cluster/cluster_identity.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import { formatSources } from "../../../resources/cluster/image_sources.ts";
import { ConfigPatch } from "../../../resources/config/config_patch.ts";
import {
  ANNOTATION_APPLY_IN_MAINTENANCE,
  ANNOTATION_IMAGE_SOURCES,
  LABEL_CACHED_MACHINE,
  LABEL_CLUSTER,
  LABEL_MACHINE,
} from "../../../resources/labels.ts";
import { Link } from "../../../resources/link/link.ts";
import { Machine } from "../../../resources/machine/machine.ts";
import { TalosMachineStatus, TalosVersion } from "../../../resources/talos_cache/runtime.ts";
import { factorySecretId, SiteSecret } from "../../../resources/site/site.ts";
import { TalosSessionStatus } from "../../../resources/talos/talos_session.ts";
import { redactConfig } from "../../../talos/config/redact.ts";
import { machineMaintenanceConfigController } from "./machine_maintenance_config.ts";

const OF_MACHINE = { labels: { [LABEL_MACHINE]: "m" } };
const IN_MAINTENANCE = { ...OF_MACHINE, annotations: { [ANNOTATION_APPLY_IN_MAINTENANCE]: "" } };

async function start() {
  let config = "";
  const harness = startHarness(machineMaintenanceConfigController({
    talos: { editConfiguration: (_target, edit) => Promise.resolve(void (config = edit(config))) },
    patchText: ({ spec }) => spec.data,
  }));
  const copy = { labels: { [LABEL_CACHED_MACHINE]: "m" } };
  await harness.create(Link, "m", { nodePublicKey: "boot" });
  await harness.create(TalosVersion, "m/version", { version: "v1.14.0" }, copy);
  await harness.create(TalosMachineStatus, "m/s", { stage: Stage.MACHINE_STAGE_MAINTENANCE }, copy);
  await harness.create(TalosSessionStatus, "m", { connected: true, boot: "boot" });
  await harness.create(Machine, "m", { managementAddress: "fdae::2" });
  return Object.assign(harness, { config: () => harness.settled().then(() => config) });
}

Deno.test("a machine in maintenance mode gets the marked patches, and loses them with the patch", async () => {
  await using harness = await start();
  const link = "{apiVersion: v1alpha1, kind: LinkConfig, name: eth0, mtu: 1400}";
  await harness.create(ConfigPatch, "unmarked", { data: link }, OF_MACHINE);
  strictEqual(await harness.config(), "");
  const data = `machine: {nodeLabels: {a: b}}\n---\n${link}`;
  await harness.create(ConfigPatch, "a", { data }, IN_MAINTENANCE);
  await harness.create(ConfigPatch, "b", { data: link.replace("1400", "9000") }, IN_MAINTENANCE);
  match(await harness.config(), /mtu: 9000/);
  doesNotMatch(await harness.config(), /nodeLabels/);
  // An invalid patch leaves the last valid documents in place.
  await harness.update(ConfigPatch, "b", { data: link.replace("mtu", "colour") });
  match(await harness.config(), /mtu: 9000/);
  await harness.destroy(ConfigPatch, "a");
  await harness.destroy(ConfigPatch, "b");
  doesNotMatch(await harness.config(), /LinkConfig/);
});

Deno.test("only a cluster's member gets the factory's password before its installation", async () => {
  await using harness = await start();
  const sources = formatSources({
    ...DISTRIBUTIONS.talos,
    distribution: "",
    credentialsRevision: 1,
  });
  await harness.create(SiteSecret, factorySecretId(1), { value: "ann:hush" });
  // The server has a newer password, to which the cluster was not moved.
  await harness.create(SiteSecret, factorySecretId(2), { value: "ann:newer" });
  await harness.create(ClusterConfigVersion, "c", { version: "v1.14" }, {
    annotations: { [ANNOTATION_IMAGE_SOURCES]: sources },
  });
  strictEqual(await harness.config(), "");
  await harness.create(ClusterMachine, "m", {}, { labels: { [LABEL_CLUSTER]: "c" } });
  match(await harness.config(), /name: factory.talos.dev\nusername: ann\npassword: hush\n/);
  doesNotMatch(redactConfig(await harness.config()), /hush/);
  await harness.destroy(ClusterMachine, "m");
  doesNotMatch(await harness.config(), /hush/);
});
