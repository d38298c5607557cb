// SPDX-License-Identifier: AGPL-3.0-or-later

import { match, throws } from "node:assert/strict";
import { create } from "@bufbuild/protobuf";
import { ClusterSurveySpecSchema } from "../../../proto/gen/batuta/survey_pb.ts";
import { requireAccepted, reviewSurvey } from "./survey.ts";

Deno.test("Cilium's MTU stops an adoption on a new installation, and is a warning on others", () => {
  const survey = create(ClusterSurveySpecSchema, { cilium: {} });
  const review = (defaults: string) =>
    reviewSurvey(survey, "prod", { requireAcknowledgement: true, defaults });
  throws(() => requireAccepted(review("0.6"), []), /--accept-risk prod-/);
  requireAccepted(review("0.6"), review("0.6").text.match(/prod-\w+/) ?? []);
  requireAccepted(review("0.5"), []);
  match(review("0.5").text, /Helm value MTU/);
});
