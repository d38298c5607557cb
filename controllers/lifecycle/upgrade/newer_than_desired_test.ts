// SPDX-License-Identifier: AGPL-3.0-or-later

import { strictEqual } from "node:assert/strict";
import { create } from "@bufbuild/protobuf";
import { MachineUpgradeSpecSchema } from "../../../proto/gen/batuta/upgrade_pb.ts";
import { findExternalVersion } from "./newer_than_desired.ts";

const OLD = { version: "1.13.9", talos: "1.13.9", schematic: "a" };
const NEW = { version: "1.14.1", talos: "1.14.1", schematic: "a" };

Deno.test("findExternalVersion() finds only another tool's upgrade of a member", () => {
  const cases = [
    ["upgraded as a member", { installed: OLD }, OLD, NEW.talos],
    ["remembered", { installed: NEW, externalVersion: NEW.talos }, OLD, NEW.talos],
    ["the cluster has followed", { installed: NEW, externalVersion: NEW.talos }, NEW, ""],
    ["joining", {}, OLD, ""],
    ["joined with that version", { installed: NEW }, OLD, ""],
    ["the server's failed upgrade", { installed: NEW, rounds: 1, failure: "unhealthy" }, OLD, ""],
    ["booted that upgrade again", { installed: OLD, rounds: 1, needsReinstall: true }, OLD, ""],
  ] as const;
  for (const [name, record, desired, expected] of cases) {
    strictEqual(
      findExternalVersion(create(MachineUpgradeSpecSchema, record), NEW, desired),
      expected,
      name,
    );
  }
});
