// Converts pasted HTML to the editor's content. The result is built from new elements, so it has nothing of
// the source except what is copied here.
"use strict";
(() => {
	const {element, inherit, wrappers, blockAttributes, boxStyles, cellColors, hex} = pasteFormat;
	const blocks = "div, h1, h2, h3, h4, h5, h6, blockquote, ul, ol, li, table, hr";
	const listTypes = {decimal: "1", "decimal-leading-zero": "1", "lower-alpha": "a", "lower-latin": "a", "upper-alpha": "A", "upper-latin": "A", "lower-roman": "i", "upper-roman": "I"};
	const pixels = (length) => length.endsWith("px") ? Math.round(parseFloat(length)) : undefined;

	const lastLeaf = (node) => node.lastChild ? lastLeaf(node.lastChild) : node;
	const atLineStart = (out) => !out.lastChild || out.lastChild.matches?.(blocks + ", br");
	const trimEnd = (out) => {
		const leaf = lastLeaf(out);
		if (leaf instanceof Text && leaf.data.endsWith(" ")) leaf.deleteData(leaf.length - 1, 1);
	};
	const addBlock = (out, block) => {
		trimEnd(out);
		out.append(block);
	};
	// addRun appends text inside its formatting, and shares those elements with the previous run if it can.
	const addRun = (out, text, context) => {
		if (!text) return;
		for (const wrapper of wrappers(context)) {
			out = out.lastChild?.cloneNode().isEqualNode(wrapper) ? out.lastChild : out.appendChild(wrapper);
		}
		out.append(text);
	};
	const addText = (out, text, context) => {
		const {whiteSpace, textTransform} = context.style;
		if (textTransform === "uppercase") text = text.toUpperCase();
		if (textTransform === "lowercase") text = text.toLowerCase();
		if (whiteSpace === "normal" || whiteSpace === "nowrap") {
			text = text.replace(/[ \t\r\n]+/g, " ");
			const followsSpace = atLineStart(out) || lastLeaf(out).data?.endsWith(" ");
			return addRun(out, followsSpace ? text.replace(/^ /, "") : text, context);
		}
		text.split("\n").forEach((line, i) => {
			if (i) out.append(element("br"));
			const kept = richText.lineElement(line).textContent;
			const canWrap = /^ (?!\s)/.test(line) && !atLineStart(out) && !lastLeaf(out).data?.endsWith(" ");
			addRun(out, canWrap ? " " + kept.slice(1) : kept, context);
		});
	};

	const addImage = (out, e, {style, href, paste}) => {
		// Chromium computes no size for an image that has alternative text and no source.
		const size = (name) => pixels(style[name]) ?? pixels(e.style[name]) ?? Number(e.getAttribute(name) || NaN);
		const width = size("width");
		const height = size("height");
		if (width <= 1 || height <= 1) return; // a spacer or tracking pixel
		if (!e.dataset.src && e.ariaHidden === "true") return; // a decorative icon
		if (/^\p{Extended_Pictographic}\P{L}*$/u.test(e.alt)) return out.append(e.alt);
		const img = element("img", {alt: e.alt, width, height});
		paste.images.push({img, src: e.dataset.src?.replace(/\s/g, "") ?? ""});
		(href ? out.appendChild(element("a", {href})) : out).append(img);
	};

	const cellElement = ({cell, colspan, rowspan}, tableContext) => {
		const row = cell.parentElement;
		const context = [row.parentElement, row, cell].reduce((parent, e) => inherit(e, getComputedStyle(e), parent), tableContext);
		const {style, exact, paste} = context;
		const colors = cellColors(context);
		const out = element(cell.localName, {
			colspan: colspan > 1 && colspan,
			rowspan: rowspan > 1 && rowspan,
			align: blockAttributes(style).align || cell.localName === "th" && style.textAlign.endsWith("left") && "left",
			valign: exact && ["top", "bottom"].includes(style.verticalAlign) && style.verticalAlign,
			width: exact && pixels(style.width),
			bgcolor: colors && hex(colors.background),
		}, {color: colors && hex(colors.color), ...exact && boxStyles(style)});
		if (paste.visible.has(cell)) addChildren(out, cell, {...context, cell: colors, highlight: null});
		trimEnd(out);
		return out;
	};
	// addTable gives a table of data a plain grid, which spreadsheets show but do not copy. A table that places
	// text next to an image keeps its own look. The tables that frame a whole page become lines.
	const addTable = (out, e, context) => {
		const {paste, style} = context;
		const rows = paste.tables.get(e);
		const cells = rows.flat();
		if (!cells.length) return;
		const hasBorder = Number(e.border) > 0 || "border-bottom" in boxStyles(getComputedStyle(cells[0].cell));
		const isSheet = e.querySelector(":scope > colgroup") !== null; // Excel nests a table in a cell under a drawing
		const isFrame = cells.length === 1 || e.querySelector("table") && !hasBorder && !isSheet;
		if (isFrame && !context.exact) return addParagraph(out, e, context);
		const isCard = rows.length === 1 && !hasBorder && e.querySelector("img") !== null;
		const exact = context.exact || isCard || e.getAttribute("role") === "presentation";
		const {dir} = blockAttributes(style);
		const table = exact
			? element("table", {role: "presentation", cellspacing: e.cellSpacing || "0", cellpadding: e.cellPadding || "0", width: pixels(style.width), dir},
				{...boxStyles(style), "border-collapse": style.borderCollapse === "collapse" && "collapse"})
			: element("table", {border: "1", cellspacing: "0", cellpadding: "4", rules: "all", dir});
		if (e.caption) addNode(out, e.caption, context);
		const body = table.createTBody();
		for (const row of rows) body.appendChild(element("tr")).append(...row.map((place) => cellElement(place, {...context, exact})));
		addBlock(out, table);
	};

	const addList = (out, e, context) => {
		const first = e.querySelector(":scope > li");
		const marker = getComputedStyle(first ?? e).listStyleType; // Google Docs styles the items
		const type = listTypes[marker];
		const {dir} = blockAttributes(context.style);
		const isNumbered = type || e.localName === "ol" && !["disc", "circle", "square"].includes(marker);
		let list = isNumbered ? element("ol", {type: type !== "1" && type, start: e.getAttribute("start"), reversed: e.reversed && "reversed", dir}) : element("ul", {dir});
		addChildren(list, e, context);
		if (!list.hasChildNodes()) return;
		// Word for the web copies every item as a top-level list.
		for (let level = Math.min(first?.dataset.ariaLevel, 9); level > 1 && !e.parentElement.closest("ul, ol"); level--) {
			list = element("ul").appendChild(list).parentElement;
		}
		// Google Docs and Apple Notes put an inner list after its item.
		addBlock(out.lastChild?.localName === "li" ? out.lastChild : out, list);
	};
	const addWordItem = (out, e, item, context) => {
		const {visible} = context.paste;
		const showsMarker = visible.delete(item.marker);
		const line = element("div");
		addChildren(line, e, context);
		if (!line.hasChildNodes()) return;
		const li = pasteList.addItem(out, item);
		if (li && context.style.direction === "rtl") li.parentElement.dir = "rtl";
		if (li) return li.append(...line.childNodes);
		if (showsMarker) line.prepend("\u00a0".repeat(2 * (item.level - 1)) + visibleText(item.marker, visible).trim() + " ");
		addBlock(out, line);
	};
	const visibleText = (e, visible) => [...e.childNodes].filter((n) => visible.has(n)).map((n) => n.data ?? visibleText(n, visible)).join("");

	// tagName also recognizes the headings of Word for the web, which are paragraphs with a role.
	const tagName = (e) => e.matches("p[role=heading]") && /^[1-6]$/.test(e.ariaLevel) ? "h" + e.ariaLevel : e.localName;
	const addParagraph = (out, e, context) => {
		const {style, exact} = context;
		const isHeading = /^h[1-6]$/.test(tagName(e)) && !exact;
		const isItem = e.localName === "li" && out.matches("ul, ol");
		const wordItem = e.matches("p, div") && pasteList.wordItem(e, style);
		if (wordItem) return addWordItem(out, e, wordItem, context);
		const name = isHeading || isItem || e.localName === "blockquote" ? tagName(e) : "div";
		const isIndented = e.localName === "p" && pixels(style.marginLeft) >= 16 && !e.closest("li");
		const block = element(name, {...blockAttributes(style), value: isItem && e.getAttribute("value")},
			{"margin-left": isIndented && style.marginLeft, ...exact && boxStyles(style)});
		addChildren(block, e, {...context, heading: context.heading || isHeading});
		trimEnd(block);
		if (block.textContent === "\u00a0" && !block.querySelector("img, table")) block.replaceChildren(element("br")); // Word's empty line
		if (isItem && out.localName === "ol" && !block.hasChildNodes()) block.append(element("br")); // it uses up a number
		if (!block.hasChildNodes()) {
			if (!atLineStart(out)) addBlock(out, element("br"));
			return;
		}
		const isWrapper = name === "div" && !block.hasAttributes() && [...block.childNodes].every((n) => n.matches?.(blocks));
		for (const n of isWrapper ? [...block.childNodes] : [block]) addBlock(out, n);
	};

	// hasGap reports whether an inline element's box sets it apart from the text on its "Left" or "Right".
	const hasGap = (e, style, side) => {
		const isPadded = pixels(style["padding" + side]) > 2 && !pasteSource.paint(style.backgroundColor);
		const isBox = style.float !== "none" || style.display === "inline-block" && pixels(style.width) > 2;
		const isInitial = isBox && /^\p{L}?$/u.test(e.textContent.trim());
		return pixels(style["margin" + side]) > 2 || isPadded || isBox && !isInitial;
	};
	// punctuation returns the text before and after an inline element that stands for how browsers draw it.
	const punctuation = (e) => {
		const [open, close] = {q: ["“", "”"], rt: ["(", ")"], msqrt: ["√(", ")"]}[e.localName] ?? ["", ""];
		if (e.parentElement.localName !== "mfrac") return [open, close];
		const start = e.previousElementSibling ? "/" : " ";
		return e.children.length > 1 ? [start + "(" + open, close + ")"] : [start + open, close];
	};

	const addNode = (out, n, parent) => {
		if (!parent.paste.visible.has(n)) return;
		if (n instanceof Text) return addText(out, n.data, parent);
		const style = getComputedStyle(n);
		const context = inherit(n, style, parent);
		switch (n.localName) {
		case "br":
		case "hr":
			return addBlock(out, element(n.localName));
		case "img":
			return addImage(out, n, context);
		case "table":
			return addTable(out, n, context);
		case "ul":
		case "ol":
			return addList(out, n, context);
		case "html":
		case "body":
			return addChildren(out, n, context);
		}
		const inFlexRow = parent.style.display.endsWith("flex") && parent.style.flexDirection === "row" && !n.matches(blocks + ", p");
		const isColumn = inFlexRow || style.display === "table-cell";
		const floatsInLine = style.float !== "none" && !n.matches(blocks + ", p");
		const isInline = (floatsInLine || n.localName === "rt" || /^(inline|contents|ruby)/.test(style.display)) && n.localName !== "li";
		if (!isColumn && !isInline) return addParagraph(out, n, context);
		const [before, after] = punctuation(n);
		if (isColumn || hasGap(n, style, "Left")) addText(out, " ", parent);
		if (before) addText(out, before, context);
		addChildren(out, n, context);
		if (after) addText(out, after, context);
		if (isColumn || hasGap(n, style, "Right")) addText(out, " ", parent);
	};
	const addChildren = (out, e, context) => {
		for (const n of e.childNodes) addNode(out, n, context);
	};

	const hasHiddenText = (root, visible) => {
		for (const nodes = document.createTreeWalker(root, NodeFilter.SHOW_TEXT); nodes.nextNode();) {
			if (!visible.has(nodes.currentNode) && nodes.currentNode.data.trim()) return true;
		}
		return false;
	};

	// convert returns an element with the content, and whether hidden text was left out. The img elements have no
	// source yet, and are listed in images as {img, src}. With exact, fonts and layout are kept.
	const convert = (html, {exact}) => pasteSource.withStyles(html, (root, isOffice) => {
		pasteSymbol.convert(root);
		const paste = {...pasteHidden.find(root, isOffice), images: []};
		const hadHidden = hasHiddenText(root, paste.visible);
		const content = element("div");
		addNode(content, root, {paste, exact});
		if (isOffice || /\n\s*$/.test(root.textContent)) trimEnd(content); // the space comes from the layout of the markup
		const line = content.firstChild;
		const isOneLine = content.childNodes.length === 1 && line.localName === "div" && !line.hasAttributes() && !line.querySelector(blocks);
		if (isOneLine) line.replaceWith(...line.childNodes); // Firefox would start a new line for it
		return {content, images: paste.images, hadHidden};
	});

	window.pasteHTML = {convert};
})();
