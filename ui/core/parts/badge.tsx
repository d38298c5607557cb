// SPDX-License-Identifier: AGPL-3.0-or-later

/** States at a glance: always a word and a shape, not only a colour. @module */

import type { ReactNode } from "react";
import { shown } from "./text.tsx";

/** The five states of the map, for everything else too. */
export type Tone = "running" | "changing" | "attention" | "offline" | "free";

/** A state. */
export function Badge({ tone, children }: { tone: Tone; children?: ReactNode }) {
  return <span className={`badge ${tone}`}>{shown(children)}</span>;
}

/** A part of a whole. */
export function Meter(
  { value, max, label, tone }: {
    value: number;
    max: number;
    label: string;
    tone?: Tone | undefined;
  },
) {
  return <progress className={tone} value={value} max={max || 1} aria-label={label} />;
}

/** Something to read before going on. */
export function Notice(
  { tone, title, children }: { tone?: Tone | undefined; title?: string; children?: ReactNode },
) {
  return (
    <div className={`notice ${tone ?? ""}`}>
      {title && <strong>{shown(title)}</strong>}
      {children && <div>{shown(children)}</div>}
    </div>
  );
}
