// SPDX-License-Identifier: AGPL-3.0-or-later

import { match, strictEqual } from "node:assert/strict";
import { fakeResource } from "../../../lib/cosi/testing.ts";
import { MachineStatus } from "../../../resources/machine/machine.ts";
import { pinsEtcdImage, whyUnfit } from "./fitness.ts";

const CONFIG = "version: v1alpha1\nmachine:\n  type: worker\n";

Deno.test("pinsEtcdImage() looks only at cluster.etcd.image", () => {
  strictEqual(pinsEtcdImage(`${CONFIG}cluster: {etcd: {image: etcd}}\n`), true);
  strictEqual(pinsEtcdImage(`${CONFIG}cluster: {etcd: {}, apiServer: {image: a}}\n`), false);
});

Deno.test("whyUnfit() refuses an installer that drops the kernel arguments of a GRUB machine", () => {
  const why = (talos: string, bootedWithUki: boolean, config = CONFIG) =>
    whyUnfit(
      { version: talos, talos, schematic: "a" },
      { talos: "1.14.0-beta.1", schematic: "a" },
      fakeResource(MachineStatus, "m", {
        securityState: { bootedWithUki },
        hardware: { blockdevices: [{ devPath: "/dev/sda", systemDisk: true }] },
      }),
      config,
    );
  match(why("1.14.0-rc.1", false) ?? "", /GRUB/);
  strictEqual(why("1.14.0-rc.1", true), undefined);
  strictEqual(why("1.14.0-rc.1", false, `${CONFIG}  install: {disk: /dev/sda}\n`), undefined);
  strictEqual(why("1.14.1", false), undefined);
});

Deno.test("whyUnfit() refuses Talos 1.14 for a control plane with --node-cidr-mask-size", () => {
  const why = (talos: string, flag: string) =>
    whyUnfit(
      { version: talos, talos, schematic: "a" },
      { talos: "1.13.1", schematic: "a" },
      fakeResource(MachineStatus, "m", {
        hardware: { blockdevices: [{ devPath: "/dev/sda", systemDisk: true }] },
      }),
      `{machine: {type: controlplane}, cluster: {controllerManager: {extraArgs: {${flag}: 25}}}}`,
    );
  match(why("1.14.1", "node-cidr-mask-size") ?? "", /rename the flag/);
  strictEqual(why("1.14.1", "node-cidr-mask-size-ipv4"), undefined);
  strictEqual(why("1.13.9", "node-cidr-mask-size"), undefined);
});

Deno.test("whyUnfit() refuses an earlier patch release that lacks a field of the configuration", () => {
  const why = (config: string) =>
    whyUnfit(
      { version: "1.14.1", talos: "1.14.1", schematic: "a" },
      { talos: "1.14.99", schematic: "a" },
      fakeResource(MachineStatus, "m", {
        hardware: { blockdevices: [{ devPath: "/dev/sda", systemDisk: true }] },
      }),
      config,
    );
  match(why(`${CONFIG}  future: 1\n`) ?? "", /would refuse.*unknown key "future"/);
  strictEqual(why(CONFIG), undefined);
});
