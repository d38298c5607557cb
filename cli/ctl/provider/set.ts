// SPDX-License-Identifier: AGPL-3.0-or-later

/** `batuta ctl provider set`. @module */

import { refOf } from "../../../lib/cosi/resource.ts";
import { ANNOTATION_JOIN_TRANSPORT } from "../../../resources/labels.ts";
import type { JoinTransport } from "../../../resources/link/join_transport.ts";
import { InfraProvider } from "../../../resources/provider/infra_provider.ts";
import { withState } from "../connect.ts";
import { applyChange } from "../plan/change_set.ts";
import { reviewAndApply, type ReviewOptions } from "../plan/review.ts";
import { requireProvider } from "./status.ts";

/** Selects how the provider's new machines reach the join port. */
export async function runProviderSet(
  id: string,
  options: ReviewOptions & { readonly joinTransport: JoinTransport },
): Promise<void> {
  const { joinTransport } = options;
  await withState(options, async (state, channel) => {
    await requireProvider(state, id);
    const { metadata, protoSpec } = await state.get(refOf(InfraProvider, id));
    const annotations = { ...metadata.annotations, [ANNOTATION_JOIN_TRANSPORT]: joinTransport };
    const change = applyChange({ metadata: { ...metadata, annotations }, protoSpec, yamlSpec: "" });
    const how = joinTransport === "tls" ? "with TLS" : "without TLS";
    const question = `Let the new machines of provider "${id}" join ${how}?`;
    if (await reviewAndApply(channel, [change], { question, alwaysAsks: true }, options)) {
      console.log(`the new machines of provider ${id} join ${how}`);
    }
  });
}
