// SPDX-License-Identifier: AGPL-3.0-or-later

import { strictEqual } from "node:assert/strict";
import { fakeResource } from "../../../lib/cosi/testing.ts";
import { ClusterConfigVersion } from "../../../resources/cluster/cluster_identity.ts";
import { MachineConfigGenOption } from "../../../resources/config/machine_config.ts";
import { parseContract } from "../../../talos/config/contract.ts";
import type { InstallerFields } from "../../../lib/lang/distribution.ts";
import { imageOfMachine, installImage } from "./install_image.ts";

const FIELDS: InstallerFields = {
  Host: "factory.example.org",
  Platform: "metal",
  SecureBoot: false,
  Schematic: "abc",
  Version: "1.12.10",
};

Deno.test("installImage() names the platform from contract 1.10 on", () => {
  const image = (contract: string, fields = FIELDS) =>
    installImage(fields, parseContract(contract), undefined);
  strictEqual(image("v1.9"), "factory.example.org/installer/abc:v1.12.10");
  strictEqual(image("v1.10"), "factory.example.org/metal-installer/abc:v1.12.10");
  strictEqual(
    image("v1.12", { ...FIELDS, SecureBoot: true }),
    "factory.example.org/metal-installer-secureboot/abc:v1.12.10",
  );
});

Deno.test("installImage() follows a custom template", () => {
  const template = ({ Host, Schematic, Version }: InstallerFields) =>
    `${Host}/alt-orchestra-installer/${Schematic}:v${Version}`;
  strictEqual(
    installImage(FIELDS, parseContract("v1.12"), template),
    "factory.example.org/alt-orchestra-installer/abc:v1.12.10",
  );
});

Deno.test("installImage() never leaves the schematic empty", () => {
  const image = installImage({ ...FIELDS, Schematic: "" }, parseContract("v1.12"), undefined);
  strictEqual(
    /^factory\.example\.org\/metal-installer\/[0-9a-f]{64}:v1\.12\.10$/.test(image),
    true,
  );
});

Deno.test("imageOfMachine() names the platform in an upgraded cluster that was created with 1.9", () => {
  const installImage = { talosVersion: "1.11.6", platform: "nocloud", schematicId: "abc" };
  const image = imageOfMachine(
    fakeResource(MachineConfigGenOption, "m", { installImage }),
    fakeResource(ClusterConfigVersion, "c", { version: "v1.9" }),
    { factoryHost: "factory.example.org", template: undefined },
  );
  strictEqual(image, "factory.example.org/nocloud-installer/abc:v1.11.6");
});
