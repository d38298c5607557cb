// SPDX-License-Identifier: AGPL-3.0-or-later

import { strictEqual } from "node:assert/strict";
import { describeExtensionChange } from "./extension_changes.ts";

Deno.test("a plan names the extensions that a machine loses or gains", () => {
  const iscsi = ["siderolabs/iscsi-tools"];
  strictEqual(describeExtensionChange([], iscsi), "adds siderolabs/iscsi-tools");
  strictEqual(
    describeExtensionChange(iscsi, ["i915", "zfs"]),
    "removes siderolabs/iscsi-tools and adds i915, zfs",
  );
  strictEqual(
    describeExtensionChange(iscsi, undefined),
    "removes siderolabs/iscsi-tools and restores those of the original image",
  );
});

Deno.test("another spelling of an extension is no change", () => {
  strictEqual(describeExtensionChange(["iscsi-tools"], ["siderolabs/iscsi-tools"]), "");
  strictEqual(describeExtensionChange(["example/tool"], ["tool"]), "");
  strictEqual(describeExtensionChange(["i915-ucode"], ["siderolabs/i915"]), "");
});
