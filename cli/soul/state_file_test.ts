// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, ok } from "node:assert/strict";
import { orderOf, scenario } from "../../soulstack/destiny/testing.ts";
import { findState, NO_INPUT, writeState } from "./state_file.ts";

const { openFolder } = await import("../../soulstack/soul/testing.ts");

const { what } = orderOf(scenario(
  [],
  `input:
  site: {type: string, default: shop}
  pin: {type: string, secret: true, default: '7'}
  admin: {type: object, default: {name: a, pin: b}, properties: {name: {type: string}, pin: {type: string, secret: true}}}
compute: {url: 'db://\${ input.pin }@db'}
state_changes:
  - {set: site, value: '\${ input.site }'}
  - {set: pin, value: '\${ input.pin }'}
  - {set: has_pin, value: '\${ has(input.pin) }'}
  - {set: admin, value: '\${ input.admin }'}
  - {set: db, value: {host: db, url: '\${ compute.url }', password: 'vault:a/shop#password'}}
  - {set: absent, value: '\${ input.pin }'}
  - {add: users, value: {name: '\${ input.admin.name }', pin: '\${ input.admin.pin }'}}`,
));

Deno.test("a state file of 0.7.0 has the secrets that the scenarios store in it", () => {
  using folder = openFolder();
  const file = folder.at("state.json");
  const state = {
    site: "shop",
    pin: "shop",
    has_pin: true,
    admin: { name: "shop", pin: "1" },
    db: { host: "db", url: "db://1@db", password: "2" },
    users: [{ name: "a", pin: "3" }, { name: "b", pin: "4" }],
  };
  const stored = { service: "app", incarnation: "one", state_schema_version: 1, state };
  Deno.writeTextFileSync(file, JSON.stringify(stored));
  ok("service" in what);
  deepStrictEqual(
    findState(file, what.service, false)?.state?.secretPaths?.map((path) => path.join(".")),
    ["pin", "admin.pin", "db.url", "db.password", "users.0.pin", "users.1.pin"],
  );
});

Deno.test("a newer state file has only the secrets that its runs have stored", () => {
  using folder = openFolder();
  const file = folder.at("state.json");
  ok("service" in what);
  writeState(file, what.service, "one", {
    state: { value: { pin: "none" }, references: [] },
    input: NO_INPUT,
    skippedHosts: [],
  });
  deepStrictEqual(findState(file, what.service, false)?.state?.secretPaths, []);
});
