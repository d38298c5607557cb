// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import { imageLabelsOf } from "./image_labels.ts";

Deno.test("imageLabelsOf() reads user labels and drops system labels", () => {
  const of = (value: string) =>
    imageLabelsOf(`customization:\n  meta:\n    - key: 12\n      value: ${JSON.stringify(value)}`);
  deepStrictEqual(of("machineLabels:\n  rack: 7\n  gpu:\n  omni.sidero.dev/cluster: prod"), {
    rack: "7",
    gpu: "",
  });
  for (const wrong of ["machineLabels: [", "machineLabels: [a]", "machineLabels: {a: {b: c}}"]) {
    deepStrictEqual(of(wrong), {});
  }
});
