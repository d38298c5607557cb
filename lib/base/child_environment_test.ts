// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import { childEnvironment } from "./child_environment.ts";

Deno.test("a child gets the chosen variables, without the runtime's stand-in for node", () => {
  const shim = "/var/cache/soul/node_compat_bin";
  const own = { PATH: `${shim}:/usr/bin:/bin`, DENO_NODE_SHIM_ACTIVE: "1", HOME: "/root" };
  deepStrictEqual(childEnvironment(undefined, own), { PATH: "/usr/bin:/bin", HOME: "/root" });
  deepStrictEqual(childEnvironment(/^HOME$/, own), { HOME: "/root" });
  deepStrictEqual(childEnvironment(undefined, { PATH: `${shim}:` }), {});
});

Deno.test("childEnvironment() removes the runtime's folder from the Path of Windows", () => {
  const own = { Path: "C:\\deno\\node_compat_bin;C:\\bin" };
  deepStrictEqual(childEnvironment(/./, own, true), { Path: "C:\\bin" });
});
