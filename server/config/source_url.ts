// SPDX-License-Identifier: AGPL-3.0-or-later

/** The key `api.sourceUrl` of the server configuration. @module */

import { SOURCE_URL } from "../../lib/base/version.ts";
import { key } from "../../lib/lang/config/schema.ts";
import { parseOptionalWebUrl } from "../../lib/lang/config/values.ts";

/** Where users get the source code of the running server. */
export const SOURCE_URL_KEY = key({
  syntax: "URL",
  fallback: SOURCE_URL,
  doc: "URL of this server's source code, which it offers to its users (AGPL section 13).",
  parse: parseOptionalWebUrl,
});
