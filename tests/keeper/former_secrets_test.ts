// SPDX-License-Identifier: AGPL-3.0-or-later

/** Converges an incarnation whose state 0.7.0 has stored, with only the texts of its secrets. @module */

import assert from "node:assert/strict";
import { addHost, serviceFiles, succeeds } from "./agents.ts";
import { stackTest } from "./harness.ts";
import { byRest } from "./operator.ts";
import { TIMINGS } from "./site.ts";

const FIELDS = ["site", "user"];

stackTest("after an upgrade, an input that only equals a secret is not one", async (stack) => {
  const { fleet, url } = await stack.startKeeper("a", TIMINGS);
  const [admin, name] = [byRest(url, stack.token), "app"];
  stack.services.vault.secrets.set("secret/services/app/db", { user: "shop" });
  await stack.register(
    name,
    serviceFiles({
      create: {
        create: true,
        input: { site: { type: "string", default: "shop" } },
        state_changes: [
          { set: "site", value: "${ input.site }" },
          { set: "user", value: "vault:secret/services/app/db#user" },
        ],
        tasks: [{ module: "core.noop.run", params: {} }],
      },
      converge: {
        tasks: FIELDS.map((field) => ({
          module: "core.file.present",
          params: { path: `${stack.folder}/${field}`, content: `\${ state.${field} }` },
        })),
      },
    }),
  );
  await addHost(stack, fleet, "a.test", ["web"]);
  const created = await admin("incarnation.create", { name, service: name, covens: ["web"] });
  await succeeds(stack, created.apply_id);
  const former = { value: { site: "shop", user: "shop" }, hidden: ["shop"] };
  await stack.sql`update incarnations set sealed_state = ${
    fleet.seal.closeJson("app state", former)
  }`;
  await succeeds(stack, (await admin("incarnation.run", { name, scenario: "converge" })).apply_id);
  assert.deepEqual(
    FIELDS.map((field) => (Deno.statSync(`${stack.folder}/${field}`).mode ?? 0) & 0o777),
    [0o644, 0o600],
  );
});
