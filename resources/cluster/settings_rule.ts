// SPDX-License-Identifier: AGPL-3.0-or-later

/** Validates the annotations that store a cluster's settings. @module */

import type { Metadata, Refuse } from "../../lib/cosi/resource.ts";
import { findLiteralSyntax, parseSelector } from "../../lib/cosi/state/label_selector.ts";
import type { Setting } from "./setting_declaration.ts";
import { isSelector } from "./setting_syntax.ts";
import { SETTINGS } from "./settings.ts";

type Annotated = Pick<Metadata, "annotations"> | undefined;

interface Write {
  readonly metadata: Annotated;
  readonly stored?: { readonly metadata: Annotated } | undefined;
}

/** A rule that checks the syntax of a cluster's settings, or of those that machines override. */
export function checkSettings(scope: "cluster" | "machine") {
  return ({ metadata, stored }: Write, refuse: Refuse): void => {
    for (const { key, isPerMachine, syntax } of Object.values<Setting>(SETTINGS)) {
      const text = isPerMachine || scope === "cluster" ? metadata?.annotations[key] : undefined;
      if (text === undefined || syntax === undefined || syntax[1](text)) continue;
      refuse(`metadata.annotations["${key}"]`, `must be ${syntax[0]}`, text.slice(0, 200));
    }
    const { key } = SETTINGS.drainPodSelector;
    const selector = metadata?.annotations[key] ?? "";
    // A stored selector with quotes must not block other changes of its resource.
    if (!isSelector(selector) || selector === stored?.metadata?.annotations[key]) return;
    const quotes = findLiteralSyntax(parseSelector(selector));
    if (quotes !== undefined) refuse(`metadata.annotations["${key}"]`, `is invalid: ${quotes}`);
  };
}
