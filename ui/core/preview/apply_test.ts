// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import { CodedError, type ErrorCode } from "../../../base/errors.ts";
import { createApi } from "../connection/api.ts";
import { applyForecast } from "./apply.ts";
import { makeForecast, wordsToType } from "./forecast.ts";
import { call } from "./steps.ts";

const api = createApi(() => {
  throw new Error("These steps need no server");
});

async function run(
  fates: readonly (ErrorCode | "ok" | "stop")[],
  independent: boolean,
): Promise<string> {
  const end = new AbortController();
  const steps = fates.map((fate) =>
    call(fate, () => {
      if (fate === "stop") end.abort();
      return fate === "ok" || fate === "stop"
        ? Promise.resolve()
        : Promise.reject(new CodedError(fate, ""));
    })
  );
  const outcomes = await applyForecast(
    api,
    await makeForecast(api, { steps, independent }),
    end.signal,
    () => {},
  );
  return outcomes.map(({ status }) => status).join(" ");
}

Deno.test("applyForecast() tells what was made, refused, left open and not tried", async () => {
  deepStrictEqual(await run(["ok", "invalidArgument", "ok"], false), "made refused untried");
  deepStrictEqual(
    await run(["permissionDenied", "unavailable", "ok", "ok", "ok", "ok"], true),
    "refused unknown made made made made",
  );
  deepStrictEqual(await run(["ok", "stop", "ok"], true), "made made untried");
});

Deno.test("wordsToType() asks for the name where data is lost, and for the number from 20 on", async () => {
  const cases = [[19, "reboot", []], [20, undefined, ["20"]], [1, "dataLoss", ["prod"]], [
    30,
    "dataLoss",
    ["prod", "30"],
  ]] as const;
  for (const [count, weight, words] of cases) {
    deepStrictEqual(
      wordsToType(await makeForecast(api, { steps: [], name: "prod", count, weight })),
      words,
    );
  }
});
