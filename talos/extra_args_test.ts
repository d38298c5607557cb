// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import { create, fromBinary } from "@bufbuild/protobuf";
import * as k8s from "../proto/gen/talos/resource/k8s_pb.ts";
import { extraArgsOf } from "./extra_args.ts";

Deno.test("extraArgsOf() reads the fields of Talos 1.12 and of later versions", () => {
  const schemas = [
    [k8s.APIServerConfigSpecSchema, 7],
    [k8s.ControllerManagerConfigSpecSchema, 6],
    [k8s.KubeletConfigSpecSchema, 4],
    [k8s.SchedulerConfigSpecSchema, 3],
  ] as const;
  const extraArgs = { v: { values: ["2"] } };
  for (const [schema, field] of schemas) {
    // The map entry v=2.
    const bytes = Uint8Array.of(field << 3 | 2, 6, 0x0a, 1, 0x76, 0x12, 1, 0x32);
    deepStrictEqual(extraArgsOf(fromBinary(schema, bytes)), extraArgs);
    deepStrictEqual(extraArgsOf(create(schema, { extraArgs })).v?.values, ["2"]);
  }
});
