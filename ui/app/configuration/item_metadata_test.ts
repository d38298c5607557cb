// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import { ANNOTATION_SECRETS } from "../../../resources/labels.ts";
import { parseItemName } from "./item_metadata.ts";
import { withSecretList } from "../../../resources/config/secret_list.ts";

Deno.test("a typed name gives an ID with a weight, and a name without it", () => {
  deepStrictEqual(parseItemName("prod", " my rack "), { id: "500-prod-my-rack", name: "my-rack" });
  deepStrictEqual(parseItemName("prod", "10-ntp"), { id: "010-prod-ntp", name: "ntp" });
});

Deno.test("the list of secrets follows changed references only", () => {
  const [one, two] = ["x: $(secret:b)", "x: $(secret:b) $(secret:a)"];
  deepStrictEqual(withSecretList({ name: "n" }, "", two), {
    name: "n",
    [ANNOTATION_SECRETS]: "a,b",
  });
  deepStrictEqual(withSecretList({ [ANNOTATION_SECRETS]: "b" }, one, "x: y"), {});
  deepStrictEqual(withSecretList({}, one, `${one}\ny: z`), {});
});
