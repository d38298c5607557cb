// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, rejects } from "node:assert/strict";
import { create } from "@bufbuild/protobuf";
import { LifecycleServiceInstallProgressSchema } from "../proto/gen/talos/machine_pb.ts";
import { followInstaller, isDataPartition } from "./install.ts";

Deno.test("every partition that no installer formats protects its disk from a wipe", () => {
  const data = ["STATE", "EPHEMERAL", "u-database", "r-ceph", ""];
  deepStrictEqual(["EFI", "BIOS", "BOOT", "META", ...data].filter(isDataPartition), data);
});

Deno.test("an installer's error is whole and without the usage text, however the output is cut", async () => {
  const flags = "      --flag string   a description\n".repeat(30);
  const usage =
    `Usage:\n  installer install [flags]\n\nFlags:\n${flags}\nGlobal Flags:\n${flags}\n`;
  for (const extra of ["", `Error: disk is full\n${usage}`]) {
    const output = `${"probing\n".repeat(3000)}formatting\ncopying\n${extra}disk is full\n`;
    for (const piece of [/.*\n/g, /.{1,512}/gs, /.{1,7}/gs]) {
      const responses = [
        ...Array.from(output.matchAll(piece), ([value]) => ({ case: "message", value } as const)),
        { case: "exitCode", value: 1 } as const,
      ].map((response) => ({
        progress: create(LifecycleServiceInstallProgressSchema, { response }),
      }));
      deepStrictEqual(await followInstaller(ReadableStream.from(responses)), {
        exitCode: 1,
        words: "The installer ended with code 1: formatting; copying; disk is full",
      });
    }
  }
});

Deno.test("Talos's wait for META hides no failure of the installer, and no success hides it", async () => {
  async function* run(exitCode: number) {
    const message = { case: "message", value: "the disk is read-only\n" } as const;
    for (const response of [message, { case: "exitCode", value: exitCode } as const]) {
      yield { progress: create(LifecycleServiceInstallProgressSchema, { response }) };
    }
    throw new Error("failed to reload META");
  }
  deepStrictEqual(await followInstaller(run(1)), {
    exitCode: 1,
    words: "The installer ended with code 1: the disk is read-only",
  });
  await rejects(followInstaller(run(0)), /failed to reload META/);
});
