// SPDX-License-Identifier: AGPL-3.0-or-later

import { strictEqual } from "node:assert/strict";
import { CodedError, formatError } from "./errors.ts";

Deno.test("formatError() names every cause once, outermost first", () => {
  const cause = new CodedError("notFound", "There is no file", { cause: new Error("ENOENT") });
  const outer = new CodedError("invalidArgument", "Cannot read", { cause });
  strictEqual(formatError(outer), "Cannot read: There is no file: ENOENT");
  const sameText = new CodedError("invalidArgument", cause.message, { cause });
  strictEqual(formatError(sameText), "There is no file: ENOENT");
});
