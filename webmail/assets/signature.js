// Swaps the signature when the user chooses another From address, and gives it its formatting in the
// formatting editor. An edited signature is left alone.
"use strict";
(() => {
	const form = document.querySelector("form.letter");
	if (!form) return;
	const {from, text, answers} = form.elements, rich = form.querySelector(".rich");
	const isSeparator = (line) => line?.trim() === "--", normal = (line) => line.replace(/\s+/g, " ").trim();

	// A signature is a list of lines. In the formatting editor, each top-level node counts as a line, and a
	// formatted signature is a single node.
	const plainSignature = (option) => {
		const lines = option.dataset.signature?.split("\n") ?? [];
		return lines.slice(isSeparator(lines[0]) ? 1 : 0);
	};
	const signature = (option) => {
		const template = !rich.hidden && form.querySelectorAll("template.signature")[option.dataset.formatted];
		return template ? [document.importNode(template.content.firstChild, true)] : plainSignature(option);
	};
	const imageID = (img) => new URL(img.dataset.src ?? img.src, location).searchParams.get("id");
	const lineText = (line) => typeof line === "string" ? line
		: (line.nodeName === "BLOCKQUOTE" ? ">" : "") + line.textContent + [...line.querySelectorAll?.("img") ?? []].map(imageID).join();

	// quoteStart returns the index of the line that introduces the quoted or forwarded message, if there is one.
	const quoteStart = (lines) => {
		// A draft can be in any language, so the lines are recognized by their shape. An attribution has a
		// time, unless the original has no date.
		const forwards = (s, i) => /^-{10} .+ -{10}$/.test(s) && /: |^$/.test(lines[i + 1]);
		const introduces = (s, i) => s.endsWith(":") && lines[i + 1]?.startsWith(">");
		let at = lines.findIndex((s, i) => forwards(s, i) || introduces(s, i) && /\d:\d\d/.test(s));
		if (at < 0) at = lines.findIndex(introduces);
		return at < 0 || !answers.value ? lines.length : at;
	};
	// plan returns the index and number of the lines to replace, and the new lines. It returns nothing if the
	// old signature is gone.
	const plan = (lines, old, now) => {
		const end = quoteStart(lines), quotes = end < lines.length;
		if (!old.length) return [end, 0, !now.length ? [] : quotes ? [...now, ""] : ["", "-- ", ...now]];
		const at = lines.slice(0, end).findLastIndex((_, i) => i + old.length <= end && old.every((s, n) => normal(lineText(s)) === normal(lines[i + n])));
		if (at < 0) return;
		if (now.length) return [at, old.length, now];
		if (isSeparator(lines[at - 1])) return lines[at - 2] === "" && at > 2 ? [at - 2, old.length + 2, []] : [at - 1, old.length + 1, []];
		return [at, old.length + (lines[at + old.length] === "" ? 1 : 0), []];
	};

	let current = from.selectedOptions[0];
	const swap = (option) => {
		const nodes = [...rich.childNodes], now = signature(option);
		const lines = rich.hidden ? text.value.split("\n") : nodes.map(lineText);
		const [at, count, added] = plan(lines, signature(current), now) ?? plan(lines, plainSignature(current), now) ?? [];
		if (!added) return;
		current = option;
		if (rich.hidden) {
			const caret = text.selectionStart;
			text.value = lines.toSpliced(at, count, ...added).join("\n");
			text.setSelectionRange(caret, caret);
			return;
		}
		for (const line of added) {
			const node = typeof line === "string" ? richText.lineElement(line) : line;
			richEditor.applyStyles(node);
			rich.insertBefore(node, nodes[at] ?? null);
		}
		for (const n of nodes.slice(at, at + count)) n.remove();
	};
	from.addEventListener("change", () => { if (from.value) swap(from.selectedOptions[0]); }); // not for "Other address…"

	// The server starts a message with the plain signature, which is all that works without JavaScript.
	const addFormatting = () => { if (current.dataset.formatted) swap(current); };
	form.addEventListener("formattingStarted", addFormatting);
	if (!rich.hidden && "new" in form.dataset) addFormatting();
})();
