// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import { create } from "@bufbuild/protobuf";
import { FleetBatchSchema } from "../../../proto/gen/batuta/view_pb.ts";
import { beginFleet } from "./row.ts";
import { forSeeds } from "./testing.ts";

Deno.test("beginFleet() keeps rows sorted while machines are added, renamed and removed", () =>
  forSeeds(20, (roll) => {
    const round = beginFleet();
    const model = new Map<string, number>();
    for (let turn = 0; turn < 60; turn++) {
      const [gone, id, number] = [String(roll(30)), String(roll(10)), roll(12)];
      model.delete(gone);
      model.set(id, number);
      round.take({
        case: "fleet",
        value: create(FleetBatchSchema, { removed: [gone], ids: [id], names: [`node-${number}`] }),
      });
      if (roll(2) === 0) continue;
      deepStrictEqual(
        round.value().map(({ id, name }) => [id, name]),
        [...model].sort().sort(([, a], [, b]) => a - b).map((
          [id, number],
        ) => [id, `node-${number}`]),
      );
    }
  }));

Deno.test("beginFleet() decodes labels with any name, including __proto__", () => {
  const round = beginFleet();
  const columns = {
    ids: ["a", "b", "c"],
    strings: ["", "__proto__=x=y", "gpu="],
    labels: [1, 2, 2],
    labelCounts: [2, 0, 1],
  };
  round.take({ case: "fleet", value: create(FleetBatchSchema, columns) });
  deepStrictEqual(round.value().map(({ labels }) => Object.entries(labels)), [
    [["__proto__", "x=y"], ["gpu", ""]],
    [],
    [["gpu", ""]],
  ]);
});
