// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

// Sends risky changes to a running cluster through `ctl`, git, a secret and the plain state API.

import { deepEqual, doesNotMatch, equal, match, ok } from "node:assert/strict";
import { listResources, peekResource, putResource, removeResource } from "../../lib/cosi/typed.ts";
import { createRepository, GIT_PASSWORD, serveHttps } from "../../adapters/git/testing.ts";
import { deleteChange, planChanges } from "../../cli/ctl/plan/change_set.ts";
import { refOf } from "../../lib/cosi/resource.ts";
import { GitSourceService } from "../../proto/gen/batuta/git_source_pb.ts";
import { RiskVerdict } from "../../proto/gen/batuta/risk_pb.ts";
import { ConfigPatch } from "../../resources/config/config_patch.ts";
import { ConfigSecret, secretId } from "../../resources/config/config_secret.ts";
import { ANNOTATION_SECRETS, LABEL_CLUSTER } from "../../resources/labels.ts";
import { ClusterMaintenance } from "../../resources/maintenance/cluster_maintenance.ts";
import { MachineVolumeStatus } from "../../resources/risk/machine_volume_status.ts";
import { readRollouts } from "../../controllers/shared/recorded_rollouts.ts";
import { ClusterRiskStatus, RiskAcknowledgement } from "../../resources/risk/risk.ts";
import { ControllerWait } from "../../resources/system/controller_wait.ts";
import { createClient } from "../../lib/rpc/client.ts";
import { CLUSTER, createCluster } from "../support/emulated_cluster.ts";
import { type Site, startPipeline } from "./site.ts";

const labels = { [LABEL_CLUSTER]: CLUSTER };
const OLD_KEY = '{slot: 0, static: {passphrase: "$(secret:disk)"}}';
const NEW_KEY = "{slot: 1, static: {passphrase: another}}";

function setSecret({ server }: Site, value: string): Promise<unknown> {
  return putResource(server.state, ConfigSecret, {
    id: secretId(CLUSTER, "disk"),
    labels,
    spec: { value },
  });
}

function setKeys({ server }: Site, ...keys: string[]): Promise<unknown> {
  const data =
    `{apiVersion: v1alpha1, kind: VolumeConfig, name: EPHEMERAL, encryption: {provider: luks2, keys: [${keys}]}}`;
  const annotations = { [ANNOTATION_SECRETS]: "disk" };
  return putResource(server.state, ConfigPatch, {
    id: "luks",
    labels,
    annotations,
    spec: { data },
  });
}

function untilAllHave({ until, plane, worker }: Site, text: string, has = true): Promise<void> {
  return until(text, () => [plane, worker].every(({ config }) => config?.includes(text) === has));
}

/** Waits until the controller holds both machines back, and returns the risk. */
async function untilHeld({ server: { state }, until }: Site, code: string) {
  const find = () =>
    peekResource(state, ClusterRiskStatus, CLUSTER)?.spec.risks.find((risk) => risk.code === code);
  await until(code, () =>
    find()?.count === 2 &&
    listResources(state, ControllerWait).filter(({ spec }) =>
        spec.code === code && spec.controller.startsWith("config.")
      ).length === 2);
  const risk = find();
  ok(risk);
  return risk;
}

function untilNoRisks({ server: { state }, until }: Site): Promise<void> {
  return until(
    "no risks and no acknowledgements",
    () =>
      peekResource(state, ClusterRiskStatus, CLUSTER)?.spec.risks.length === 0 &&
      listResources(state, RiskAcknowledgement).length === 0,
  );
}

async function replacePassphrase(site: Site): Promise<void> {
  const { plane, worker, server: { state } } = site;
  await setSecret(site, "second-passphrase");
  const { id, verdict } = await untilHeld(site, "VolumeLockout");
  equal(verdict, RiskVerdict.REFUSED);
  match(
    (await site.ctl(`rollout approve ${id}`)).errors,
    /the harm is certain: EPHEMERAL would keep none/,
  );
  doesNotMatch(`${plane.config}${worker.config}`, /second-passphrase/);
  await setSecret(site, "first-passphrase");
  await untilNoRisks(site);

  await setKeys(site, OLD_KEY, NEW_KEY);
  await untilAllHave(site, "passphrase: another");
  await site.settle();
  await setKeys(site, NEW_KEY);
  const lacksKey = ({ uuid }: Site["plane"]) =>
    !peekResource(state, MachineVolumeStatus, uuid)?.spec.volumes
      .some(({ storedKeys }) => storedKeys.some(({ slot }) => slot === 1));
  await site.until(
    "a machine that has not rebooted keeps its old key",
    () =>
      ![plane, worker].some(lacksKey) ||
      listResources(state, ControllerWait).some(({ spec }) => spec.code === "VolumeLockout"),
  );
  for (const machine of [plane, worker].filter(lacksKey)) {
    match(machine.config ?? "", /first-passphrase/);
    await machine.powerOff();
    machine.powerOn();
  }
  await untilAllHave(site, "first-passphrase", false);
  await site.settle();
  await worker.powerOff();
  worker.powerOn();
  await site.until("the new key opens the volume", () => worker.view().services.cri === "Running");
  await site.settle();
}

async function changeSubnet(site: Site): Promise<void> {
  const { server: { state }, admin } = site;
  const data = "cluster: {network: {serviceSubnets: [10.112.0.0/12]}}";
  const file = JSON.stringify({
    metadata: { type: ConfigPatch.type, id: "net", labels },
    spec: { data },
  });
  const stopped = await site.ctl("apply -f -", file);
  equal(stopped.code, 1);
  const dry = await site.ctl("apply -f - --dry-run", file);
  equal(dry.code, 1);
  match(dry.out, /needs --accept-risk/);

  const flag = /--accept-risk \S+-[0-9a-f]{10}/.exec(dry.errors)?.[0];
  equal((await site.ctl(`apply -f - --dry-run ${flag}`, file)).code, 0);
  equal(peekResource(state, ConfigPatch, "net"), undefined);

  await putResource(admin.state, ConfigPatch, { id: "net", labels, spec: { data } });
  const { id } = await untilHeld(site, "ImmutableSettingChanged");
  match(stopped.errors, new RegExp(`10.96.0.0/12 to 10.112.0.0/12.*--accept-risk ${id}`, "s"));
  match((await site.ctl("risk list")).out, new RegExp(`${id} .*unacknowledged +2`));
  await site.until(
    "the rollout is recorded",
    () =>
      readRollouts(state, CLUSTER).some(({ stored, records }) =>
        stored?.change?.subject === "net" && records.size === 2
      ),
  );
  const { out: explained } = await site.ctl(`explain cluster ${CLUSTER}`);
  const [, undo] = /Remedy 2: +Undo .*"net"\.\n +batuta ctl (.*)/.exec(explained) ?? [];
  ok(undo, explained);
  match(explained, new RegExp(`Remedy 3: .*\n +batuta ctl rollout approve ${id}`));
  match((await site.ctl(`cluster status ${CLUSTER}`)).out, /service subnet changes/);
  const { preview } = await planChanges(admin.channel, [deleteChange(refOf(ConfigPatch, "net"))]);
  deepEqual([preview?.effects, preview?.risks], [[], []], "no machine has the patch");
  const undone = await site.ctl(undo);
  equal(undone.code, 0, undone.errors);
  await untilNoRisks(site);

  const accepted = await site.ctl(`apply -f - --accept-risk ${id}`, file);
  equal(accepted.code, 0, accepted.errors);
  await untilAllHave(site, "10.112.0.0/12");
  await site.settle();
  await untilNoRisks(site);
}

async function commitFirewall(site: Site): Promise<void> {
  await using repository = await createRepository();
  await using git = await serveHttps(repository);
  const client = createClient(GitSourceService, site.admin.channel);
  const data = "{apiVersion: v1alpha1, kind: NetworkRuleConfig, name: apid, " +
    "portSelector: {protocol: tcp, ports: [50000]}, ingress: [{subnet: 203.0.113.0/24}]}";
  await putResource(site.admin.state, ConfigPatch, { id: "firewall", labels, spec: { data } });
  await repository.commit({ "fleet/one.yaml": (await site.ctl("template export")).out });
  await removeResource(site.admin.state, ConfigPatch, "firewall");
  await untilNoRisks(site);
  await client.add({
    name: "fleet",
    settings: {
      ...git.remote,
      hostKeys: [],
      path: "fleet",
      account: "ci",
      intervalSeconds: 3600,
      allowDestructive: true,
    },
    credentials: { password: GIT_PASSWORD },
  });
  const { status } = await client.sync({ name: "fleet" });
  equal(status?.code, "GitRiskNotAcknowledged", JSON.stringify(status?.errors));
  equal(peekResource(site.server.state, ConfigPatch, "firewall"), undefined);
  const [, command = ""] = /blocks 50000\/tcp.*"batuta ctl (.*)"/.exec(status.message) ?? [];
  equal((await site.ctl(command)).code, 0);
  await client.sync({ name: "fleet" });
  await untilAllHave(site, "203.0.113.0/24");
  await client.remove({ name: "fleet" });
}

Deno.test("the risk check guards every way to change a running cluster", async (t) => {
  await using cleanup = new AsyncDisposableStack();
  const site = await startPipeline(cleanup);
  const { state } = site.server;
  await setSecret(site, "first-passphrase");
  await setKeys(site, OLD_KEY);
  await createCluster(site.admin.state, [site.plane.uuid], [site.worker.uuid]);
  await putResource(state, ClusterMaintenance, { id: CLUSTER, spec: { controlPlaneWatch: "0s" } });
  await site.settle();
  const steps = {
    "a passphrase is replaced only through a second key that a reboot has stored":
      replacePassphrase,
    "a new service subnet waits for an acknowledgement, which is then used up": changeSubnet,
    "a git source waits for the acknowledgement of a firewall": commitFirewall,
  };
  for (const [name, step] of Object.entries(steps)) {
    if (!await t.step(name, () => step(site))) return;
  }
});
