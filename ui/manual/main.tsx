// SPDX-License-Identifier: AGPL-3.0-or-later

/** The script of the manual's pages: the search field, copy buttons and the user's theme. @module */

import { render } from "preact";
import { useEffect, useLayoutEffect, useState } from "react";
import { formatError } from "../../lib/base/errors.ts";
import { useAppearance } from "../core/frame/preferences.ts";
import { type IndexedPage, loadManualIndex, searchManual } from "../core/text/manual_search.ts";
import { copyText } from "../core/text/transfer.ts";
import "./manual.css";

const MAX_HITS = 12;
const COPIED_MS = 2_000;

function Search() {
  const [text, setText] = useState("");
  const [index, setIndex] = useState<readonly IndexedPage[]>();
  const [problem, setProblem] = useState("");
  const appearance = useAppearance();
  useLayoutEffect(() => void (document.body.className += ` ${appearance}`), []);
  useEffect(() => {
    if (text === "") return;
    loadManualIndex().then(setIndex, (error) => setProblem(`Cannot search: ${formatError(error)}`));
  }, [text]);
  const hits = searchManual(index ?? [], text, MAX_HITS);
  const onKeyDown = (event: KeyboardEvent): void => {
    const stops = [...document.querySelectorAll<HTMLElement>("#search :is(input, a)")];
    const at = stops.findIndex((stop) => stop === event.target);
    const step = { ArrowDown: 1, ArrowUp: -1 }[event.key];
    if (step !== undefined) stops.at((at + step) % stops.length)?.focus();
    else if (event.key === "Enter" && at === 0) stops[1]?.click();
    else if (event.key === "Escape") setText("");
    else return;
    event.preventDefault();
  };
  return (
    <div onKeyDown={onKeyDown}>
      <input
        type="search"
        aria-label="Search the manual"
        placeholder="Search the manual"
        value={text}
        onInput={(event) => setText(event.currentTarget.value)}
      />
      {text.trim() !== "" && (
        <div className="hits">
          {hits.map(({ to, page, heading, excerpt }) => (
            <a
              key={to}
              href={`/ui/help/${to}`}
              onClick={() => setTimeout(() => setText(""))}
            >
              <strong>{page === heading ? page : `${page} › ${heading}`}</strong>{" "}
              <small className="muted">{excerpt}</small>
            </a>
          ))}
          {hits.length === 0 && (
            <p role="status">{index ? "Nothing found." : problem || "Searching…"}</p>
          )}
        </div>
      )}
    </div>
  );
}

for (const snippet of document.querySelectorAll(".snippet")) {
  const text = snippet.textContent ?? "";
  const button = document.createElement("button");
  Object.assign(button, { className: "button", textContent: "Copy" });
  button.onclick = async () => {
    button.textContent = await copyText(text) ? "Copied" : "Blocked";
    setTimeout(() => button.textContent = "Copy", COPIED_MS);
  };
  snippet.append(button);
}

render(<Search />, document.getElementById("search") ?? document.body);
