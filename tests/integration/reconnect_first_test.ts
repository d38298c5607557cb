// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import { declareControllers } from "../../scripts/declared_controllers.ts";
import { RECONNECTING } from "../../server/start/reconnect_first.ts";

const CONTROLLERS = declareControllers();

Deno.test("every controller that runs while a fleet reconnects exists", () => {
  const names = new Set(CONTROLLERS.map(({ name }) => name));
  deepStrictEqual(Object.keys(RECONNECTING).filter((name) => !names.has(name)).sort(), [
    "engine.Destroyer",
    "engine.StatusPublisher",
  ]);
});

Deno.test("those controllers read nothing that a restart erases and a waiting controller writes", () => {
  const missing = new Set(
    CONTROLLERS.filter(({ name }) => RECONNECTING[name] !== "all")
      .map(({ output }) => output.type).filter(({ namespace }) => namespace === "ephemeral"),
  );
  const reads = CONTROLLERS.filter(({ name }) => name in RECONNECTING).flatMap((controller) =>
    [
      ...controller.mapped.map(({ type }) => type),
      ..."primary" in controller ? [controller.primary] : [],
    ]
      .filter((type) => missing.has(type)).map(({ type }) => `${controller.name}: ${type}`)
  );
  deepStrictEqual(reads, []);
});
