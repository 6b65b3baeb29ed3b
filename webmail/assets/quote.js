// In the formatting editor, Enter splits a quote and starts an unquoted line between its halves, so that an
// answer is not sent as the other person's words. Shift+Enter starts a new line inside the quote.
"use strict";
(() => {
	const rich = document.querySelector(".letter .rich");
	if (!rich) return;
	const selection = getSelection(), command = "insertNewlineInQuotedContent";
	const elementOf = (node) => node instanceof Element ? node : node.parentElement;
	const outermostQuote = (node) => {
		let quote = null;
		for (let e = elementOf(node); e && e !== rich; e = e.parentElement) if (e.matches("blockquote")) quote = e;
		return quote;
	};
	// around returns the ranges of an element's content before and after the cursor.
	const around = (e) => ["setEnd", "setStart"].map((set) => {
		const range = new Range();
		range.selectNodeContents(e);
		range[set](selection.focusNode, selection.focusOffset);
		return range;
	});
	const isEmpty = (range) => !range.toString().trim() && !range.cloneContents().querySelector("img, hr");

	// leaveLineStart moves the cursor from the start of a line to the end of the previous one, if that is quoted too.
	// Otherwise the first half would end with an empty line, list item or inner quote.
	const leaveLineStart = (quote) => {
		const [before, after] = around(elementOf(selection.focusNode).closest("blockquote, div, p, li, pre, td, th, h1, h2, h3, h4, h5, h6"));
		if (!isEmpty(before) || isEmpty(after)) return;
		selection.modify("move", "backward", "character");
		if (!quote.contains(selection.focusNode)) selection.collapse(before.endContainer, before.endOffset);
	};

	// splitWithCommand uses the browser's command, which can be undone. It works only on quotes of type "cite".
	const splitWithCommand = (quote) => {
		const marked = quote.getAttribute("type") !== "cite";
		if (marked) Object.entries({type: "cite", "data-split": ""}).forEach(([name, value]) => quote.setAttribute(name, value));
		document.execCommand(command);
		for (const half of rich.querySelectorAll("[data-split]")) for (const name of ["type", "data-split"]) half.removeAttribute(name);
		const parent = selection.focusNode, br = parent.childNodes[selection.focusOffset];
		document.execCommand("formatBlock", false, "div"); // on a bare line, the next Enter would pull the second half into the answer's element
		if (br && br.parentNode !== parent) bareLines.set(br, parent);
	};
	// Those two commands are one step for the user, so Undo and Redo do not stop between them.
	const bareLines = new Map();
	rich.addEventListener("input", (e) => {
		const again = {historyUndo: "undo", historyRedo: "redo"}[e.inputType];
		if (again && [...bareLines].some(([br, parent]) => br.parentNode === parent)) document.execCommand(again);
	});

	// splitByHand is for Firefox, which lacks that command. Undo does not rejoin the halves.
	const splitByHand = (quote) => {
		const line = richText.lineElement(""), [before, after] = around(quote);
		if (isEmpty(after)) {
			quote.after(line);
		} else if (isEmpty(before)) {
			quote.before(line);
		} else {
			const path = []; // the elements that are split, outermost first
			for (let e = elementOf(selection.focusNode); e !== quote; e = e.parentElement) path.unshift(e);
			const rest = quote.cloneNode(), copies = [rest];
			rest.append(after.extractContents());
			for (const _ of path) copies.push(copies.at(-1).firstChild);
			const next = [...copies.at(-1).childNodes].find((n) => n.data !== "");
			if (next?.nodeName === "BR") next.remove(); // the cursor was at the end of a line
			for (const [i, e] of [...path.entries()].reverse()) {
				const copy = copies[i + 1], continues = path[i + 1] && copies[i + 2].parentNode;
				if (e.matches("ol")) copy.start = e.start + e.children.length - (continues ? 1 : 0);
				if (!copy.textContent.trim() && !copy.querySelector("img, hr")) copy.remove();
			}
			quote.after(line, rest);
		}
		selection.collapse(line, 0);
		rich.dispatchEvent(new Event("input", {bubbles: true}));
	};

	rich.addEventListener("beforeinput", (e) => {
		if (composing(e) || e.inputType !== "insertParagraph" || !outermostQuote(selection.getRangeAt(0).startContainer)) return;
		e.preventDefault();
		if (!selection.isCollapsed) document.execCommand("delete");
		const quote = outermostQuote(selection.focusNode);
		if (!quote) return; // all of it was selected
		leaveLineStart(quote);
		document.queryCommandSupported(command) ? splitWithCommand(quote) : splitByHand(quote);
	});
})();
