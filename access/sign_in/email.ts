// SPDX-License-Identifier: AGPL-3.0-or-later

import { CodedError } from "../../lib/base/errors.ts";
import { showText } from "../../lib/lang/yaml/shown.ts";
import { identityOf, isEmail, kindOf } from "../../resources/auth/names.ts";

/** Converts a user's e-mail address to an identity. Throws `invalidArgument`. */
export function parseEmail(text: string): string {
  const identity = identityOf(text);
  if (isEmail(identity) && kindOf(identity) === "user") return identity;
  const message = `Expected the e-mail address of a user, in ASCII: got "${showText(text)}"`;
  throw new CodedError("invalidArgument", message);
}
