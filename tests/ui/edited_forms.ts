// SPDX-License-Identifier: AGPL-3.0-or-later

/** The forms that edit a resource, each with a resource whose fields are all set. @module */

import { strictEqual } from "node:assert/strict";
import { durationFromMs } from "@bufbuild/protobuf/wkt";
import type { Page } from "playwright-core";
import { createRepository, GIT_PASSWORD, serveHttps } from "../../adapters/git/testing.ts";
import { shellWord } from "../../lib/base/shell.ts";
import type { ResourceType } from "../../lib/cosi/resource.ts";
import { type Content, putResource } from "../../lib/cosi/typed.ts";
import { EtcdBackupS3Config, S3_CONFIG_ID } from "../../resources/backup/backup_store.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { MachineSet } from "../../resources/cluster/machine_set.ts";
import { SETTINGS } from "../../resources/cluster/settings.ts";
import { ConfigPatch } from "../../resources/config/config_patch.ts";
import { GitSource } from "../../resources/git_sources/git_source.ts";
import { KubernetesManifestGroup } from "../../resources/kubernetes/manifests.ts";
import { LABEL_CLUSTER, LABEL_WORKER_ROLE } from "../../resources/labels.ts";
import { MachineInstallDiskConfig } from "../../resources/machine/installation.ts";
import { MachineClass } from "../../resources/machine/machine.ts";
import { ClusterMaintenance } from "../../resources/maintenance/cluster_maintenance.ts";
import { NotificationTarget } from "../../resources/notifications/notifications.ts";
import { ExtensionsConfiguration } from "../../resources/talos/extensions.ts";
import { startReceiver } from "../../server/services/notifications/testing_receiver.ts";
import { hasMinio, startMinio } from "../support/backup_site.ts";
import { TALOS_VERSION } from "../support/server_process.ts";
import { button } from "./clusters/page_actions.ts";
import type { Ui } from "./harness.ts";
import { fill, writeInEditor } from "./setup/page_actions.ts";

/** The path of a field in the labels, the annotations or the spec, and its value. */
export type Field = readonly [readonly string[], unknown];

/** One edit in one form. */
export interface EditedForm {
  readonly type: ResourceType;
  readonly id: string;
  readonly path: string;
  /** Opens the form, and changes the field `own`. */
  edit(page: Page): Promise<void>;
  readonly own: Field;
  /** The value that another user gives the same field. */
  readonly rival: unknown;
  /** Another field that this user changes. */
  readonly other: Field;
  readonly verb?: string;
}

const IN_ONE = { [LABEL_CLUSTER]: "one" };
const NOTE: Field = [["annotations", "note"], "theirs"];
const CONFIG_MAP = "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: a, namespace: default}\n";

function typing(fields: Record<string, string>, opener?: string): EditedForm["edit"] {
  return async (page) => {
    if (opener) await button(page, opener).click();
    await fill(page, fields);
  };
}

async function store(ui: Ui): Promise<void> {
  const put = <T extends ResourceType>(
    type: T,
    id: string,
    { spec, labels, annotations }: Content<T>,
  ) =>
    putResource(ui.state, type, {
      id,
      spec,
      labels: { team: "a", ...labels },
      annotations: { note: "old", ...annotations },
    });
  await put(Cluster, "one", {
    annotations: {
      [SETTINGS.releaseChannel.key]: "patch",
      [SETTINGS.releaseDelayMs.key]: "7d",
      [SETTINGS.maxUnavailable.key]: "2",
      [SETTINGS.healthChecks.key]: "longhorn",
      [SETTINGS.kernelArgs.key]: "quiet",
    },
    spec: {
      talosVersion: TALOS_VERSION,
      kubernetesVersion: "1.34.1",
      backupConfiguration: { enabled: true, interval: durationFromMs(3_600_000) },
    },
  });
  await put(ClusterMaintenance, "one", {
    spec: {
      windows: [{ cron: "0 2 * * sat", duration: "4h", timeZone: "Europe/Berlin" }],
      pause: { reason: "freeze", author: "ann" },
      repair: { after: "10m", replaceAfter: "30m", rebootOnly: true, outsideWindows: true },
      networkTrial: "1m",
      controlPlaneWatch: "1m",
      skippedProbes: ["network"],
    },
  });
  await put(MachineClass, "big", { spec: { matchLabels: ["big"] } });
  const rolling = (maxParallelism: number) => ({ rolling: { maxParallelism } });
  await put(MachineSet, "one-workers", {
    labels: { ...IN_ONE, [LABEL_WORKER_ROLE]: "" },
    spec: {
      machineAllocation: { name: "big", machineCount: 2 },
      ...{ updateStrategy: 1, upgradeStrategy: 1, deleteStrategy: 1 },
      ...{
        updateStrategyConfig: rolling(2),
        upgradeStrategyConfig: rolling(3),
        deleteStrategyConfig: rolling(4),
      },
    },
  });
  await put(ConfigPatch, "500-a", {
    labels: IN_ONE,
    annotations: { name: "a", description: "old" },
    spec: { data: "machine: {nodeLabels: {a: b}}" },
  });
  await put(KubernetesManifestGroup, "one-a", {
    labels: IN_ONE,
    spec: { data: CONFIG_MAP, mode: 1 },
  });
  await put(ExtensionsConfiguration, "schematic-one", {
    labels: IN_ONE,
    spec: { extensions: ["siderolabs/nvme-cli"] },
  });
  await put(MachineInstallDiskConfig, ui.ids[0] ?? "", {
    spec: { diskSelector: "disk.size > 1u" },
  });
}

function listResourceForms({ ids: [machine = ""] }: Ui): Record<string, EditedForm> {
  const cluster = { type: Cluster, id: "one", path: "/clusters/one?tab=maintenance" };
  const set = { type: MachineSet, id: "one-workers", path: "/clusters/one?tab=machines" };
  const annotation = (
    { key }: { key: string },
    value: string,
  ): Field => [["annotations", key], value];
  return {
    "the disruption budget": {
      ...cluster,
      edit: typing({ [SETTINGS.maxUnavailable.label]: "3" }, "Edit the budget"),
      own: annotation(SETTINGS.maxUnavailable, "3"),
      rival: "4",
      other: annotation(SETTINGS.healthChecks, "rook-ceph"),
    },
    "other settings": {
      ...cluster,
      edit: typing({ "Kernel arguments": "console=ttyS0" }, "Edit images"),
      own: annotation(SETTINGS.kernelArgs, "console=ttyS0"),
      rival: "debug",
      other: NOTE,
    },
    "the release channel": {
      ...cluster,
      path: "/clusters/one",
      edit: typing({ Delay: "3d" }, "Release channel"),
      own: annotation(SETTINGS.releaseDelayMs, "3d"),
      rival: "1d",
      other: [["labels", "team"], "b"],
    },
    "a cluster's labels": {
      ...cluster,
      path: "/clusters/one",
      edit: typing({ "Labels to set": "team=c" }, "Edit labels"),
      own: [["labels", "team"], "c"],
      rival: "d",
      other: [["labels", "env"], "prod"],
    },
    "the backup schedule": {
      ...cluster,
      path: "/clusters/one?tab=backups",
      edit: typing({ Interval: "2h" }, "Schedule"),
      own: [["spec", "backupConfiguration", "interval"], durationFromMs(7_200_000)],
      rival: durationFromMs(86_400_000),
      other: [["labels", "env"], "test"],
    },
    "auto-repair": {
      ...cluster,
      type: ClusterMaintenance,
      edit: typing({ "Reboot after": "15m" }, "Edit the rule"),
      own: [["spec", "repair", "after"], "15m"],
      rival: "20m",
      other: [["spec", "repair", "outsideWindows"], false],
    },
    "the update strategy": {
      ...set,
      edit: typing({ "Upgrades at a time": "5" }, "Update strategy"),
      own: [["spec", "upgradeStrategyConfig", "rolling", "maxParallelism"], 5],
      rival: 6,
      other: [["spec", "machineAllocation", "machineCount"], 3],
    },
    "the size of a set": {
      ...set,
      edit: typing({ Size: "4" }, "Scale"),
      own: [["spec", "machineAllocation", "machineCount"], 4],
      rival: 5,
      other: [["spec", "updateStrategyConfig", "rolling", "maxParallelism"], 7],
    },
    "a machine class": {
      type: MachineClass,
      id: "big",
      path: "/classes?class=big",
      edit: typing({ Selectors: "huge" }),
      own: [["spec", "matchLabels"], ["huge"]],
      rival: ["large"],
      other: NOTE,
    },
    "a resource as YAML": {
      type: MachineClass,
      id: "big",
      path: "/resources/machineclasses/big",
      async edit(page) {
        const text = await page.getByRole("group", { name: "Document" }).innerText();
        await button(page, "Edit").click();
        await writeInEditor(page, "YAML", text.replace('team: "a"', "team: b"));
      },
      own: [["labels", "team"], "b"],
      rival: "c",
      other: [["spec", "matchLabels"], ["vast"]],
    },
    "a patch": {
      type: ConfigPatch,
      id: "500-a",
      path: "/clusters/one/config?patch=500-a",
      edit: typing({ Description: "mine" }),
      own: [["annotations", "description"], "mine"],
      rival: "theirs",
      other: [["spec", "data"], "machine: {nodeLabels: {a: c}}"],
    },
    "a manifest group": {
      type: KubernetesManifestGroup,
      id: "one-a",
      path: "/clusters/one/config?tab=manifests",
      async edit(page) {
        await button(page, "Edit").click();
        await writeInEditor(page, "Manifests", CONFIG_MAP.replace("name: a", "name: b"));
      },
      own: [["spec", "data"], CONFIG_MAP.replace("name: a", "name: b")],
      rival: CONFIG_MAP.replace("name: a", "name: c"),
      other: [["spec", "mode"], 2],
    },
    "extensions": {
      type: ExtensionsConfiguration,
      id: "schematic-one",
      path: "/clusters/one/config?tab=image",
      edit: (page) =>
        page.getByRole("textbox", { name: "Extensions" }).fill("siderolabs/iscsi-tools"),
      own: [["spec", "extensions"], ["siderolabs/iscsi-tools"]],
      rival: ["siderolabs/util-linux-tools"],
      other: NOTE,
    },
    "the install disk": {
      type: MachineInstallDiskConfig,
      id: machine,
      path: `/machines/${machine}`,
      edit: typing({ Selector: "disk.size > 2u" }, "Choose install disk"),
      own: [["spec", "diskSelector"], "disk.size > 2u"],
      rival: "disk.size > 3u",
      other: NOTE,
    },
  };
}

/** Stores the resources, and starts the servers that they name. */
export async function listForms(
  ui: Ui,
  cleanup: AsyncDisposableStack,
): Promise<Record<string, EditedForm>> {
  await store(ui);
  const repository = cleanup.use(await createRepository());
  await repository.commit({
    "a/class.yaml": `metadata: {type: ${MachineClass.type}, id: gpu}\nspec: {matchlabels: [gpu]}`,
  });
  const { remote } = cleanup.use(await serveHttps(repository));
  const receiver = cleanup.use(startReceiver());
  const [code, output] = await ui.shell(`
    printf %s ${shellWord(remote.ca)} > git.pem; printf %s ${shellWord(GIT_PASSWORD)} > token
    batuta ctl source create fleet ${remote.url} --ref main --path a --include '*.yaml' --exclude old --interval 2h --git-ca git.pem --password-file token --upgrades staged --canary one --soak 1h --allow-destructive --webhook --yes
    batuta ctl notification create on-call --type webhook --url ${receiver.url} --severity critical --selector env=prod --delay 2m --yes`);
  strictEqual(code, 0, output);
  const forms = listResourceForms(ui);
  forms["a git source"] = {
    type: GitSource,
    id: "fleet",
    path: "/sources?source=fleet",
    edit: typing({ Path: "b" }, "Edit"),
    own: [["spec", "path"], "b"],
    rival: "c",
    other: [["spec", "ref"], "stable"],
  };
  forms["a notification target"] = {
    type: NotificationTarget,
    id: "on-call",
    path: "/notifications",
    edit: typing({ "Cluster labels": "env=test" }, "Edit"),
    own: [["spec", "selector"], "env=test"],
    rival: "env=dev",
    other: [["spec", "severity"], "warning"],
    verb: "Save",
  };
  if (!hasMinio()) return forms;
  const { bucket: { bucket, endpoint, accessKeyId, secretAccessKey } } = cleanup.use(
    await startMinio(),
  );
  const spec = { bucket, endpoint, accessKeyId, secretAccessKey, region: "eu-west-1" };
  await putResource(ui.state, EtcdBackupS3Config, { id: S3_CONFIG_ID, spec });
  forms["the bucket"] = {
    type: EtcdBackupS3Config,
    id: S3_CONFIG_ID,
    path: "/backup-store",
    edit: typing({ Region: "us-east-1" }),
    own: [["spec", "region"], "us-east-1"],
    rival: "us-west-1",
    other: [["spec", "endpoint"], `${endpoint}/`],
    verb: "Test and save",
  };
  return forms;
}
