// SPDX-License-Identifier: AGPL-3.0-or-later

import { match, ok, strictEqual } from "node:assert/strict";
import { peekResource, putResource, removeResource } from "../../../lib/cosi/typed.ts";
import { hardwareOf } from "../../../lab/hardware.ts";
import { startMachine } from "../../../lab/machine.ts";
import { ConfigPatch } from "../../../resources/config/config_patch.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { Link } from "../../../resources/link/link.ts";
import { MachineInstallDiskStatus } from "../../../resources/machine/installation.ts";
import { MachineLabel } from "../../../resources/machine/machine.ts";
import { ClusterMaintenance } from "../../../resources/maintenance/cluster_maintenance.ts";
import { assertAccessible } from "../browser.ts";
import {
  confirmPreview,
  copied,
  ODD,
  ODD_SHOWN,
  openTab,
  press,
  rowWith,
  saved,
  see,
  type Steps,
} from "./page_actions.ts";

/** Test steps for the Machine and Server pages. */
export const MACHINE_STEPS: Steps = {
  async "a service is restarted, and its log and the timeline show the restart"(ui, page) {
    await page.goto(`/ui/machines/${ui.ids[0]}`);
    await see(page.getByRole("region", { name: "Filesystems" }), /GiB of 50 GiB/);
    for (const name of [/^Network traffic chart.*KiB\/s/, /^Disk I\/O chart.*KiB\/s/]) {
      await page.getByRole("img", { name }).locator("canvas").waitFor();
    }
    const eth0 = rowWith(page, "eth0");
    await see(eth0, `${ui.fleet.machines[0]?.hardware.address}/24`);
    await see(eth0, /KiB\/s$/);
    await see(page, "system disk");
    await openTab(page, "Services");
    await press(rowWith(page, "kubelet"), "Restart");
    const command = ["machine", "restart-service", ui.ids[0] ?? ""];
    await see(page, `batuta ctl ${command.join(" ")} kubelet`);
    await confirmPreview(page, "Restart");
    await assertAccessible(page);
    await rowWith(page, "kubelet").getByRole("link", { name: "Log" }).click();
    await see(page.getByRole("log"), /Kubelet version[^]*Kubelet version/);
    await assertAccessible(page);
    await openTab(page, "Timeline");
    await see(page, "running, ready");
    await assertAccessible(page);
    match((await ui.ctl(...command, "kubelet"))[1], /kubelet .* was restarted/);
    const [code, told] = await ui.ctl(...command, "absent");
    strictEqual(code, 1, told);
    match(told, /absent/);
  },

  async "a change that is no longer pending leaves the Configuration tab"({ state, ids }, page) {
    await page.goto(`/ui/machines/${ids[0]}?tab=configuration`);
    await putResource(state, ClusterMaintenance, { id: "one", spec: { pause: {} } });
    await putResource(state, ConfigPatch, {
      id: "held",
      labels: { [LABEL_CLUSTER]: "one" },
      spec: { data: "machine:\n  nodeLabels:\n    held: back\n" },
    });
    const pending = page.getByRole("region", { name: "Pending changes" });
    await see(pending, "held: back");
    await removeResource(state, ConfigPatch, "held");
    await pending.waitFor({ state: "detached" });
    await removeResource(state, ClusterMaintenance, "one");
  },

  async "text from a machine is escaped when shown, copied and saved"(ui, page) {
    const disks = ["vda", "vdb"].map((name) => ({
      name,
      sizeBytes: 50 * 2 ** 30,
      transport: "virtio",
    }));
    const hardware = hardwareOf("odd", 9, { productName: ODD, disks });
    await page.goto(`/ui/machines/${hardware.uuid.toUpperCase()}`);
    await see(page, "No machine has this UUID");
    await using cleanup = new AsyncDisposableStack();
    const machine = cleanup.adopt(
      startMachine({ kernelArgs: ui.kernelArgs, hardware, bindAddress: "127.0.0.1" }),
      (one) => one.close(),
    );
    await see(page.getByRole("region", { name: "Hardware" }), ODD_SHOWN);
    await putResource(ui.state, MachineLabel, {
      id: machine.uuid,
      spec: {},
      labels: { rack: ODD },
    });
    await see(page, `rack=${ODD_SHOWN}`);

    await press(page, "Choose install disk");
    await page.getByLabel("Disk", { exact: true }).selectOption("/dev/vdb");
    await press(page, "Preview");
    await confirmPreview(page);
    await see(rowWith(page, "/dev/vdb"), "install disk");
    strictEqual(
      peekResource(ui.state, MachineInstallDiskStatus, machine.uuid)?.spec.disk,
      "/dev/vdb",
    );

    await page.keyboard.press("l");
    await page.getByRole("log").waitFor();
    machine.writeLog(`${ODD}\nforged line`);
    await page.getByLabel("Filter lines").fill("ALERT script");
    await see(page.getByRole("log"), ODD_SHOWN);
    await see(page.getByRole("log").locator("mark"), /^alert$/);
    for (
      const text of [
        await copied(page, "Copy"),
        await saved(page, () => press(page, "Download")),
      ]
    ) {
      ok(text.endsWith(`${ODD_SHOWN}\\nforged line\n`), text);
      strictEqual(text.split("\n").length, 2);
    }
    machine.writeLog("[talos] script alert: mount failed");
    await see(page, /^2 of \d+ lines$/);
    await page.getByLabel("Level").selectOption("error");
    await see(page, /^1 of \d+ lines$/);
    await see(page.getByRole("log").locator(".error"), "mount failed");
    await assertAccessible(page);
    await openTab(page, "Timeline");
    await see(page, /^admin@example.org created the machine install disk config of /);
    await machine.powerOff();
    await removeResource(ui.state, Link, machine.uuid);
    await see(page, /^Deleted$/);
  },

  async "the server shows its health and saves a bundle"(_ui, page) {
    await page.goto("/ui/server");
    await see(page, "sqlite, healthy");
    await see(page, /^ready$/);
    await press(page, "Support bundle");
    match(await saved(page, () => press(page, "Download")), /^PK.*mounts\.json/s);
  },
};
