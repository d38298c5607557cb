// SPDX-License-Identifier: AGPL-3.0-or-later

import { match } from "node:assert/strict";
import { howToOffer } from "./kubernetes_release.ts";

Deno.test("the advice to offer a version names a release that the command accepts", () => {
  match(howToOffer("1.36.2"), /offer 1\.36\.2"$/);
  match(howToOffer("1.36"), /offer 1\.36\.0"$/);
  match(howToOffer("newest"), /offer VERSION"$/);
});
