// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import { type MachineSample, outageFaults, type Outages, trackOutages } from "./outages.ts";

const UP = { isConnected: true, isLive: true, isLeavingBoot: false };
const DOWN = { ...UP, isConnected: false, isLive: false };

function codesAfter(samples: readonly MachineSample[]): string[] {
  let outages: Outages = trackOutages(undefined, { ...UP, boot: "0" }, 0);
  for (const sample of samples) outages = trackOutages(outages, sample, 0);
  return outageFaults(outages, 0).map(({ reason }) => reason.code);
}

Deno.test("three lost tunnels in one boot are a fault", () => {
  const samples = [DOWN, UP, DOWN, UP, DOWN, UP].map((each) => ({ ...each, boot: "0" }));
  deepStrictEqual(codesAfter(samples), ["ConnectionUnstable"]);
});

Deno.test("a requested reboot is no lost tunnel, also if the new boot is seen before the disconnection", () => {
  const samples = [1, 2, 3].flatMap((count) => [
    { ...UP, boot: `${count - 1}`, isLeavingBoot: true },
    { ...UP, boot: `${count}`, isLive: false },
    { ...DOWN, boot: `${count}` },
    { ...DOWN, boot: `${count}`, isLive: true },
    { ...UP, boot: `${count}` },
  ]);
  deepStrictEqual(codesAfter(samples), []);
});
