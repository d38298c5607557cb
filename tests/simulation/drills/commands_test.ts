// SPDX-License-Identifier: AGPL-3.0-or-later

/** Follows each kind of command that a remedy prints, even if it is never the first advice. @module */

import { deepStrictEqual, ok } from "node:assert/strict";
import { readdirSync } from "node:fs";
import { REASON_AREAS } from "../../../resources/reasons/catalogue.ts";
import { declaredRemedies } from "../../../resources/reasons/declared_remedies.ts";
import { findPrintedCommands, MORE, VALUE } from "../../cli/printed_commands.ts";
import { repetitions } from "../../support/full_tier.ts";
import { startFixture } from "../world/fixture.ts";
import { listFaults } from "../world/health.ts";
import { MINUTE_MS } from "../world/site.ts";
import { COMMAND_ROWS, FOLLOWED_ELSEWHERE } from "./command_rows.ts";
import { readExplanation, runCommand } from "./drill.ts";

const ROOT = `${import.meta.dirname}/../../..`;
const ADVISORS = "server/view/remedies";
/** No timeout of the server is longer. */
const TIMEOUT_MINUTES = 20;

for (const { name, command, stage, explains, isDone, ...options } of repetitions(COMMAND_ROWS)) {
  Deno.test(`the remedy works: ${name}`, async () => {
    await using fixture = await startFixture({
      controlPlanes: 1,
      workers: 2,
      spares: 1,
      ...options,
    });
    await stage(fixture);
    const find = async () =>
      (await readExplanation(fixture, explains)).problems.flatMap(({ remedies }) => remedies)
        .find(({ args }) => command.test(args.join(" ")));
    let remedy;
    for (let minutes = 0; remedy === undefined; minutes += 2) {
      fixture.site.expect(`explain prints ${command}`, minutes < TIMEOUT_MINUTES);
      await fixture.wait(2);
      remedy = await find();
    }
    const hasEffect = (): boolean => isDone?.(fixture) ?? listFaults(fixture).length === 0;
    fixture.site.expect("the incident does not end by itself", !hasEffect());
    await runCommand(fixture, remedy);
    await fixture.site.until(
      `"${remedy.command}" has its effect`,
      hasEffect,
      TIMEOUT_MINUTES * MINUTE_MS,
    );
  });
}

Deno.test("a test follows every command that a remedy can print", () => {
  const declared = REASON_AREAS.flatMap(({ reasons }) => reasons)
    .flatMap(({ code }) => declaredRemedies(code))
    .flatMap(({ action, command = "" }) =>
      action === "command" ? command.replace("batuta ctl ", "") : []
    );
  const fitted = readdirSync(`${ROOT}/${ADVISORS}`).filter((name) => !name.endsWith("_test.ts"))
    .flatMap((name) =>
      findPrintedCommands(name, Deno.readTextFileSync(`${ROOT}/${ADVISORS}/${name}`))
    )
    // A computed verb or option cannot be judged.
    .flatMap(({ words }) => words[1] === VALUE || words.includes(MORE) ? [] : words.join(" "));
  ok(declared.length > 0 && fitted.length > 0);
  const patterns = [...COMMAND_ROWS.map(({ command }) => command), ...FOLLOWED_ELSEWHERE.keys()];
  const missing = [...declared, ...fitted].filter((line) =>
    !patterns.some((each) => each.test(line))
  );
  deepStrictEqual([...new Set(missing)], []);
  for (const file of FOLLOWED_ELSEWHERE.values()) Deno.statSync(`${ROOT}/tests/${file}`);
});
