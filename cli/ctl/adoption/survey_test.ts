// SPDX-License-Identifier: AGPL-3.0-or-later

import { match, throws } from "node:assert/strict";
import { create } from "@bufbuild/protobuf";
import { ClusterSurveySpecSchema } from "../../../proto/gen/batuta/survey_pb.ts";
import { requireAccepted, reviewSurvey } from "./survey.ts";

Deno.test("Cilium's MTU stops an adoption until the risk is accepted", () => {
  const review = reviewSurvey(create(ClusterSurveySpecSchema, { cilium: {} }), "prod");
  match(review.text, /Helm value MTU/);
  throws(() => requireAccepted(review, []), /--accept-risk prod-/);
  requireAccepted(review, review.text.match(/prod-\w+/) ?? []);
});
