// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full
// @lock host-network shared

import { deepStrictEqual, match, notStrictEqual, ok, strictEqual } from "node:assert";
import type { Locator, Page } from "playwright-core";
import { createResource, listResources, peekResource } from "../../../lib/cosi/typed.ts";
import { EtcdBackup } from "../../../resources/backup/etcd_backups.ts";
import { EtcdRecoveryStatus, isRestoring } from "../../../resources/backup/etcd_recovery.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { OngoingTask } from "../../../resources/cluster/cluster_statuses.ts";
import { MachineSet } from "../../../resources/cluster/machine_set.ts";
import { KubernetesManifestGroup } from "../../../resources/kubernetes/manifests.ts";
import { ANNOTATION_FROM_TEMPLATE, LABEL_ARCH, LABEL_CLUSTER } from "../../../resources/labels.ts";
import { MachineClass } from "../../../resources/machine/machine.ts";
import { ClusterMaintenance } from "../../../resources/maintenance/cluster_maintenance.ts";
import { DEADLINE_MS } from "../../support/emulated_cluster.ts";
import { assertAccessible } from "../browser.ts";
import { uiTest } from "../harness.ts";
import { finishChecklist, followCreation, getFirstMachines } from "./first_run.ts";
import {
  button,
  choose,
  confirmPreview,
  ODD_TEXT,
  preview,
  region,
  runInstead,
  tabTo,
  untilReady,
} from "./page_actions.ts";

async function editUpgradeLimit(page: Page, limit: number): Promise<void> {
  await button(region(page, "one-workers-2"), "Update strategy").click();
  await page.getByLabel("Upgrades at a time").fill(String(limit));
}

uiTest(
  "an empty server gets a cluster, which is operated and deleted in the browser",
  { secured: true },
  async (ui, t) => {
    const page = await ui.open("/ui/");
    const { machines } = ui.boot({ count: 3, startsOff: true });
    const { keyboard } = page;
    const tab = (name: string) => page.getByRole("tab", { name }).click();
    const members = () => machines.filter((one) => one.view().clusterName === "one");
    const maintenance = () => peekResource(ui.state, ClusterMaintenance, "one")?.spec;
    const sizeAndLimit = () => {
      const spec = peekResource(ui.state, MachineSet, "one-workers-2")?.spec;
      return [
        spec?.machineAllocation?.machineCount,
        spec?.upgradeStrategyConfig?.rolling?.maxParallelism,
      ];
    };
    const hang = (some: typeof machines) => some.forEach((one) => one.hangApi("machined"));
    // Waits for the step at which the hanging machines hold an operation, lets them continue, and
    // waits for the end of the operation.
    const release = async (on: Page | Locator, operation: string, step: string | RegExp) => {
      const stepper = region(on, operation);
      await stepper.locator('[aria-current="step"]').getByText(step).first().waitFor();
      await stepper.getByRole("link", { name: /^talos-/ }).first().waitFor();
      for (const machine of machines) machine.hangApi(undefined);
      await stepper.waitFor({ state: "detached", timeout: DEADLINE_MS });
    };

    await t.step("the checklist leads to a boot image", () => getFirstMachines(ui, page, machines));

    await t.step("the cluster is created with only the keyboard, and runs", async () => {
      await tabTo(button(page, "Create a cluster"));
      await keyboard.press("Enter");
      const name = page.getByLabel("Name", { exact: true });
      await tabTo(name);
      await keyboard.type("one!\n");
      await preview(page).getByText("must contain only letters").waitFor();
      await preview(page).getByText("at least one control plane").waitFor();
      await keyboard.press("Escape");
      await tabTo(name);
      await keyboard.press("Backspace");
      const roles = page.getByRole("grid", { name: "Machines" }).getByRole("radiogroup");
      // The arrow keys wrap around: "Control plane" follows "Unused", and "Worker" precedes it.
      for (const [at, key] of ["ArrowRight", "ArrowLeft"].entries()) {
        await tabTo(roles.nth(at).getByRole("radio", { name: "Unused" }));
        await keyboard.press(key);
      }
      await tabTo(button(page, "Preview"));
      await keyboard.press("Enter");
      await tabTo(button(page, "Create"));
      deepStrictEqual(listResources(ui.state, Cluster), []);
      for (const machine of machines) machine.hangApi("machined");
      await keyboard.press("Enter");
      await tabTo(button(page, "Done"));
      await keyboard.press("Enter");
      await followCreation(ui, page, machines);
      await untilReady(ui, 2);
      await page.getByText("2 of 2 machines healthy").waitFor();
      deepStrictEqual(members().map((one) => one.view().isControlPlane).sort(), [false, true]);
      await createResource(ui.state, ClusterMaintenance, "one", {
        spec: { controlPlaneWatch: "0s" },
      });
    });

    await t.step("the checklist ends with kubectl", () => finishChecklist(page));

    await t.step(
      "a class-based set is added and scaled down, and a selected machine is removed",
      async () => {
        await createResource(ui.state, MachineClass, "any", {
          spec: { matchLabels: [LABEL_ARCH] },
        });
        await tab("Machines");
        await button(page, "Add a machine set").click();
        await page.getByRole("combobox", { name: "Machines" }).selectOption("any");
        await button(page, "Preview").click();
        hang(machines.filter((one) => !members().includes(one)));
        await confirmPreview(page);
        await release(page, "Adding machines", "Installing");
        await untilReady(ui, 3);
        const other = await ui.open("/ui/clusters/one?tab=machines");
        await editUpgradeLimit(other, 2);
        await button(region(page, "one-workers-2"), "Scale").click();
        await page.getByLabel("Size").fill("0");
        await button(page, "Preview").click();
        await page.getByText(/wipes 1 machine of one-workers-2\. \(\S+\)/).waitFor();
        await confirmPreview(page, "Apply", "one");
        // A form that was opened before the scaling keeps the new size.
        await button(other, "Preview").click();
        await confirmPreview(other);
        deepStrictEqual(sizeAndLimit(), [0, 2]);
        // Of two edits of one field, the second needs a confirmation.
        await editUpgradeLimit(other, 3);
        await editUpgradeLimit(page, 4);
        await button(page, "Preview").click();
        await confirmPreview(page);
        await button(other, "Preview").click();
        ok(await button(preview(other), "Apply").isDisabled());
        await other.getByLabel("Overwrite their change").check();
        await confirmPreview(other);
        deepStrictEqual(sizeAndLimit(), [0, 3]);
        await other.close();
        await button(region(page, "one-workers"), "Scale").click();
        await page.getByRole("dialog").getByRole("row", { selected: true }).click();
        await assertAccessible(page);
        await button(page, "Preview").click();
        hang(members().filter((one) => !one.view().isControlPlane));
        await confirmPreview(page, "Apply", "one");
        await release(page, "Removing machines", "Wiping");
        await untilReady(ui, 1);
        strictEqual(members().length, 1);
        await button(region(page, "one-workers-2"), "Delete set").click();
        await confirmPreview(page, "Delete");
        await region(page, "one-workers-2").waitFor({ state: "detached" });
      },
    );

    await t.step("its components are shown, and its client configs are downloaded", async () => {
      await tab("Control plane");
      await page.getByRole("grid", { name: "etcd members" }).getByText("healthy").waitFor();
      await page.getByRole("row", { name: /kube-apiserver.*ready/ }).waitFor();
      await tab("Workloads");
      await createResource(ui.state, KubernetesManifestGroup, "one-shop", {
        labels: { [LABEL_CLUSTER]: "one" },
        spec: { mode: 1, data: "{apiVersion: v1, kind: Namespace, metadata: {name: shop}}" },
      });
      await page.getByRole("row", { name: "shop Namespace one-shop applied" }).waitFor();
      for (
        const [file, content] of [["kubeconfig", /current-context: .*one/], [
          "talosconfig",
          /cluster: one/,
        ]] as const
      ) {
        const [download] = await Promise.all([
          page.waitForEvent("download"),
          choose(page, `Download ${file}`),
        ]);
        match(await Deno.readTextFile(await download.path()), content);
      }
    });

    await t.step("the cluster is locked and paused, and gets a maintenance window", async () => {
      await choose(page, "Lock");
      await confirmPreview(page, "Lock");
      await page.getByText("until the cluster is unlocked").waitFor();
      await page.getByText(/It was locked by \w+@example\.org/).waitFor();
      await choose(page, "Unlock");
      await confirmPreview(page, "Unlock");
      const { annotations = {} } = peekResource(ui.state, Cluster, "one")?.metadata ?? {};
      deepStrictEqual(Object.keys(annotations), [ANNOTATION_FROM_TEMPLATE]);
      await button(page, "Pause").click();
      await page.getByLabel("Reason").fill(ODD_TEXT);
      await page.getByLabel("Duration").fill("2 H");
      await keyboard.press("Enter");
      await runInstead(ui, page);
      strictEqual(maintenance()?.pause?.reason, ODD_TEXT);
      // The command's pause ends later than the previewed one, and a pause is never shortened.
      const until = maintenance()?.pause?.until;
      await confirmPreview(page);
      deepStrictEqual(maintenance()?.pause?.until, until);
      const notice = page.getByText(/paused by \S+ until \d+ \w+ 2.*<b>it's<\/b>/);
      ok(!(await notice.innerText()).includes("\u202e"));
      await button(page, "Resume").click();
      await confirmPreview(page);
      await tab("Maintenance");
      await button(page, "Add a window").click();
      await page.getByLabel("Opens").fill(`0 2 1 ${(new Date().getMonth() + 6) % 12 + 1} *`);
      await keyboard.press("Enter");
      await confirmPreview(page);
      await button(page, "Open for an hour").click();
      await confirmPreview(page);
      await page.getByText("Outside the maintenance windows").waitFor({ state: "detached" });
      await button(page, "Remove").click();
      await confirmPreview(page);
      await button(page, "Enable auto-repair").click();
      await button(page, "Preview").click();
      await confirmPreview(page);
      await button(region(page, "Auto-repair"), "Disable").click();
      await runInstead(ui, page);
      strictEqual(maintenance()?.repair, undefined);
      await button(preview(page), "Cancel").click();
      deepStrictEqual([
        maintenance()?.pause,
        maintenance()?.windows,
        maintenance()?.controlPlaneWatch,
      ], [undefined, [], "0s"]);
    });

    await t.step("its Talos CA is rotated", async () => {
      const authority = () => /crt: (\S+)/.exec(members()[0]?.config ?? "")?.[1];
      const before = authority();
      await button(page, "Rotate Talos CA").click();
      await Promise.all([
        ui.until("the rotation starts", () => listResources(ui.state, OngoingTask).length > 0)
          .then(() => hang(members())),
        confirmPreview(page, "Rotate"),
      ]);
      await release(page, "Rotating the Talos CA", "CA");
      await ui.until(
        "the rotation ends",
        () => authority() !== before && listResources(ui.state, OngoingTask).length === 0,
      );
    });

    await t.step("etcd is backed up and restored", async () => {
      await choose(page, "Back up etcd");
      await confirmPreview(
        page,
        "Back up",
        undefined,
        () => page.getByText("saved and verified").waitFor(),
      );
      await page.getByRole("row", { name: /\.snapshot/ }).click();
      const [snapshot, boot] = [
        listResources(ui.state, EtcdBackup)[0]?.spec.snapshot,
        members()[0]?.bootId,
      ];
      await button(page, "Preview").click();
      match(await runInstead(ui, page, " --dry-run"), /Plan:/);
      strictEqual(members()[0]?.bootId, boot);
      await preview(page).getByText(/^1\. Save the current etcd data of talos-/).waitFor();
      await Promise.all([
        ui.until(
          "the restore starts",
          () => isRestoring(peekResource(ui.state, EtcdRecoveryStatus, "one")?.spec.phase),
        )
          .then(() => hang(members())),
        confirmPreview(page, "Restore", "one", async () => {
          const dialog = page.getByRole("dialog");
          await region(dialog, "Restoring etcd").getByText("0 of 1 machine restored").waitFor();
          await release(dialog, "Restoring etcd", /Safety copy|Wiping|Restoring/);
        }),
      ]);
      await page.getByText(`etcd was restored from ${snapshot}`).waitFor();
      notStrictEqual(members()[0]?.bootId, boot);
      await page.getByRole("row", { name: /\.snapshot safety copy/ }).waitFor();
      await page.getByRole("row", { name: `${snapshot} backup` }).waitFor();
      await button(page, "Recover").click();
      await button(page, "Preview").click();
      await preview(page).getByRole("alert").getByText(/quorum/).waitFor();
      await keyboard.press("Escape");
      await button(page, "Close").click();
      await button(page, "Schedule").click();
      await page.getByLabel("Interval").fill("6h");
      await keyboard.press("Enter");
      await confirmPreview(page);
      strictEqual(
        peekResource(ui.state, Cluster, "one")?.spec.backupConfiguration?.interval?.seconds,
        21_600n,
      );
    });

    await t.step(
      "the cluster is found in the list and deleted, and its machines are free again",
      async () => {
        await page.getByRole("link", { name: "Clusters" }).first().click();
        await page.getByLabel("Filter clusters").fill("!ONE");
        await button(page, "Clear the filter").click();
        await page.getByRole("row", { name: /one.*running/ }).getByRole("checkbox").click();
        await choose(page, "Delete 1 cluster");
        ok(await button(preview(page), "Delete").isDisabled());
        const reader = await ui.open("/ui/clusters/one", { role: "Reader" });
        hang(members());
        await confirmPreview(page, "Delete", "one", async () => {
          await release(reader, "Deleting the cluster", "Wiping");
          await reader.close();
          await page.getByText("No cluster yet").waitFor();
          await region(page, "Progress").getByText("No pending operations").waitFor();
        });
        deepStrictEqual(members(), []);
      },
    );
  },
);
