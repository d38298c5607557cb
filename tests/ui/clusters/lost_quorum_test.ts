// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full
// @lock host-network shared

/** Checks that the pages lead with a lost quorum, and that their remedies end it. @module */

import { deepStrictEqual, doesNotMatch, match, strictEqual } from "node:assert/strict";
import { inspect } from "../controls/fixture.ts";
import { uiTest } from "../harness.ts";
import { region, untilReady } from "./page_actions.ts";

const CAUSE = /etcd has lost its quorum: 2 of 3 control planes are (?:off|down)/;
const NOTICED_WITHIN = { timeout: 180_000 };

uiTest("the page of a cluster leads out of a lost quorum", { machines: 3 }, async (ui) => {
  const run = async (command: string): Promise<string> => {
    const [code, output] = await ui.shell(command);
    strictEqual(code, 0, output);
    return output;
  };
  await run("batuta ctl cluster create one --control-planes 3 --yes");
  const page = await ui.open("/ui/", { width: 390, height: 844 });
  const lost = ui.fleet.machines.slice(1);
  for (const machine of lost) await machine.powerOff();

  const lines = region(page, "Action required").getByRole("link");
  await lines.getByText(CAUSE).waitFor(NOTICED_WITHIN);
  strictEqual(await lines.count(), 1);
  await lines.click();
  const diagnosis = region(page, "Why the cluster is not ready");
  await diagnosis.getByText(CAUSE).waitFor();
  await diagnosis.getByRole("list", { name: "Symptoms" }).getByText(/not connected/).waitFor(
    NOTICED_WITHIN,
  );
  await inspect(page, "lost-quorum");
  const remedies = diagnosis.getByRole("list", { name: "Remedies" }).getByRole("listitem");
  const [powerOn = "", recover = ""] = await remedies.allInnerTexts();
  match(powerOn, /^Power on [^]*Loses: nothing/);
  deepStrictEqual(lost.filter((machine) => !powerOn.includes(machine.view().hostname)), []);
  doesNotMatch(await diagnosis.innerText(), /replace|fdae:/);
  const explained = await run("batuta ctl explain one");
  match(explained.split("\n")[0] ?? "", CAUSE);

  await run(`${/batuta ctl cluster recover .*/.exec(recover)?.[0]} --yes`);
  await diagnosis.getByText(/^etcd has been restored, and runs without/).waitFor(NOTICED_WITHIN);
  match(await remedies.first().innerText(), /^Power on [^]*Loses: \/var/);
  for (const machine of lost) machine.powerOn();
  await untilReady(ui, 3);
  await diagnosis.waitFor({ state: "detached" });
});
