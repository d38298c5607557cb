// SPDX-License-Identifier: AGPL-3.0-or-later

import { doesNotMatch, equal, match } from "node:assert/strict";
import { fakeResource } from "../../../lib/cosi/testing.ts";
import { DISTRIBUTIONS } from "../../../lib/lang/distribution.ts";
import { ClusterConfigVersion } from "../../../resources/cluster/cluster_identity.ts";
import { ANNOTATION_IMAGE_SOURCES } from "../../../resources/labels.ts";
import { generateMember, textOf } from "./testing_member.ts";

Deno.test("a cluster that pins the module bridge loads it under every contract", () => {
  for (const contract of ["v1.12", "v1.14"]) {
    const generate = (loadsBridge: boolean) => {
      const sources = JSON.stringify({ ...DISTRIBUTIONS.alt, loadsBridge });
      const version = fakeResource(ClusterConfigVersion, "c", { version: contract }, {
        annotations: { [ANNOTATION_IMAGE_SOURCES]: sources },
      });
      return textOf(generateMember({ contract, version }));
    };
    match(generate(true), /name: bridge/);
    doesNotMatch(generate(false), /bridge/);
  }
});

Deno.test("an unknown document is generated only for a machine with a newer Talos", () => {
  const errorOf = (contract: string, talos: string) =>
    generateMember({ contract, talos, texts: ["{apiVersion: v1alpha1, kind: FutureConfig}"] })
      .spec.generationError;
  equal(errorOf("v1.14", "1.14.99"), "");
  equal(errorOf("v1.13", "1.14.99"), "");
  match(errorOf("v1.14", "1.14.1"), /not registered/);
});
