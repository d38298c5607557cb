// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier quick

import { strictEqual } from "node:assert/strict";
import { findUnprinted } from "./manual_output.ts";

Deno.test("the manual's output may have other times, but no other words", () => {
  const printed = "2028-05-06T07:50:18.000Z  create  prod\n07:50:19 done";
  strictEqual(findUnprinted("2027-01-03T03:59:26Z create prod 04:10:14 done", printed), undefined);
  strictEqual(findUnprinted("2027-01-03T03:59:26Z delete prod", printed), "<time> delete prod");
});
