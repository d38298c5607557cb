// SPDX-License-Identifier: AGPL-3.0-or-later

/** Cards, key figures, and the responsive layouts that arrange them. @module */

import type { ReactNode } from "react";
import { usePaletteActions } from "./palette_actions.ts";
import { visible } from "../text/safe.ts";
import { Meter, type Tone } from "./badge.tsx";
import type { Action } from "./button.tsx";
import { HelpButton } from "./help_link.tsx";
import { Actions } from "./page.tsx";
import { Link, shown } from "./text.tsx";

interface CardProps {
  title: string;
  summary?: ReactNode;
  /** Shown in the heading and in the command palette. */
  actions?: readonly Action[] | undefined;
  /** The number of actions that are buttons; the others are in a menu. */
  buttons?: number;
  /** A page of the manual, as for `HelpLink`. */
  help?: string | undefined;
  /** The content, usually a table, reaches the edges of the card. */
  flush?: boolean | undefined;
  children?: ReactNode;
}

/** A framed part of a page under its own heading. */
export function Card(
  { title, summary, actions = [], buttons = 2, help, flush, children }: CardProps,
) {
  usePaletteActions(actions, title);
  return (
    <section className={`card ${flush ? "flush" : ""}`} aria-label={visible(title)}>
      <div className="row card-head">
        <h2>{shown(title)}</h2>
        <span className="muted grow">{shown(summary)}</span>
        {help && <HelpButton to={help} />}
        <Actions actions={actions} most={buttons} />
      </div>
      <div className="stack card-body">{children}</div>
    </section>
  );
}

interface StatProps {
  label: string;
  value: ReactNode;
  note?: ReactNode;
  tone?: Tone | undefined;
  /** Makes the whole figure a link. */
  to?: string | undefined;
  meter?: { value: number; max: number } | undefined;
}

/** A key figure. */
export function Stat({ label, value, note, tone, to, meter }: StatProps) {
  const className = `stat ${tone ?? ""}`;
  const content = (
    <>
      <span className="stat-label">{shown(label)}</span>{" "}
      <span className="stat-value">{shown(value)}</span>{" "}
      {meter && <Meter {...meter} label={visible(label)} tone={tone} />}
      {note && <small className="muted">{shown(note)}</small>}
    </>
  );
  return to === undefined
    ? <div className={className}>{content}</div>
    : <Link to={to} className={className}>{content}</Link>;
}

/** As many equal columns as fit, each at least `min` pixels wide. */
export function Grid({ min = 320, children }: { min?: number; children?: ReactNode }) {
  const style: Record<string, string> = { "--column": `${min}px` };
  return <div className={`grid ${min <= 220 ? "narrow" : ""}`} style={style}>{children}</div>;
}

/** A main column and a narrower column beside it, or below it on a narrow screen. */
export function Columns({ aside, children }: { aside: ReactNode; children?: ReactNode }) {
  return (
    <div className="columns">
      <div className="stack">{children}</div>
      <div className="stack">{aside}</div>
    </div>
  );
}
