// Finds what the source of a paste did not show. It changes nothing, because that would change which rules match.
"use strict";
(() => {
	const {officeValue, parseColor, paint, distance, white} = pasteSource;
	const maxColumns = 1000;

	// Comments and tracked deletions in Word, Excel, Word for the web, LibreOffice and Google Docs.
	const annotations = `.msocomanchor, .msocomanch, .msocomtxt, .msocomoff, .msocomhide, [data-href*="#_msocom_"], [data-href*="#_msoanchor_"],
		.MsoCommentText:has(.MsoCommentReference), .msoDel, .msoMoveFrom, del[data-cite^="mailto:"], .TrackChangeTextDeletionMarker,
		.comment-indicator + comment, [data-href^="#cmnt"], div:has(> p > [data-href^="#cmnt_ref"])`;

	const isHiddenByOffice = (style) => ["all", "screen"].includes(officeValue(style, "mso-hide")) ||
		["comment", "comment-list"].includes(officeValue(style, "mso-element")) ||
		officeValue(style, "mso-special-character") === "comment";

	const isTiny = (length) => length.endsWith("px") && parseFloat(length) <= 1;
	const isFarOff = (length) => parseFloat(length) <= -999;
	const numbers = (value) => value.match(/-?[\d.]+/g)?.map(Number) ?? [];
	const isClipped = (style) => {
		if (style.display === "inline" || style.display === "table") return false; // Google Sheets gives tables a width of 0
		return style.overflowY !== "visible" && [style.height, style.maxHeight, style.width, style.maxWidth].some(isTiny);
	};
	const isOutOfView = (style) => {
		if (isFarOff(style.textIndent) || isFarOff(style.marginLeft)) return true;
		if (style.position === "static") return false;
		const [top, right, bottom, left] = numbers(style.clip);
		return isFarOff(style.left) || isFarOff(style.top) || bottom - top <= 1 || right - left <= 1;
	};
	const isScaledAway = (e, style) => style.scale === "0" || /^(scale[XY]?|matrix)\(0(\)|, 0[,)])/.test(e.style.transform || style.transform);

	// hidesContent reports whether nothing inside an element can be seen.
	const hidesContent = (e, style) => style.display === "none" || style.contentVisibility === "hidden" || style.opacity === "0" ||
		e.hidden || e.matches(annotations) || isHiddenByOffice(style) || isClipped(style) || isOutOfView(style) || isScaledAway(e, style);

	// hidesText reports whether an element's own text is invisible. Its children can differ.
	const hidesText = (style) => style.visibility !== "visible" || parseFloat(style.fontSize) < 2 ||
		officeValue(style, "mso-number-format").replace(/["'\\]/g, "") === ";;;";

	// isCollapsed reports whether a row, column or cell takes no space. Only in office suites does a size of 0 mean that.
	const isCollapsed = (e, dimension, isOffice) => {
		const style = getComputedStyle(e);
		const isZero = e.getAttribute(dimension) === "0" || style[dimension] === "0px";
		const isWordCell = e.querySelector("p") !== null; // Word also writes 0 for an automatic size
		return style.display === "none" || style.visibility === "collapse" || isHiddenByOffice(style) || isOffice && isZero && !isWordCell;
	};

	// placeCells returns the cells of a table, each with the index of its row and column.
	const placeCells = (rows) => {
		const freeFrom = []; // for each column, the first row that no cell above spans
		return rows.flatMap((tr, row) => {
			let next = 0;
			return [...tr.cells].map((cell) => {
				while (freeFrom[next] > row) next++;
				const column = next;
				next += cell.colSpan;
				for (let i = column; i < Math.min(next, maxColumns); i++) freeFrom[i] = row + (cell.rowSpan || rows.length);
				return {cell, row, column};
			});
		});
	};
	const hiddenColumns = (table, places, isOffice) => {
		const collapsed = (e) => isCollapsed(e, "width", isOffice);
		const hidden = [];
		for (const col of table.querySelectorAll(":scope > colgroup > col, :scope > colgroup:not(:has(col))")) {
			const inHiddenGroup = col.parentElement !== table && collapsed(col.parentElement);
			if (hidden.length < maxColumns) hidden.push(...Array(col.span).fill(inHiddenGroup || collapsed(col)));
		}
		const allCollapsed = [];
		for (const {cell, column} of places) if (cell.colSpan === 1) allCollapsed[column] = (allCollapsed[column] ?? true) && collapsed(cell);
		allCollapsed.forEach((all, column) => { hidden[column] ||= all; });
		return hidden;
	};

	// visibleRows returns the rows that a table shows, as lists of {cell, colspan, rowspan}. Merged cells shrink
	// by the hidden rows and columns that they span, so that values stay under their headings.
	const visibleRows = (table, isOffice) => {
		const rows = [...table.rows];
		const places = placeCells(rows);
		const isHidden = (e) => hidesContent(e, getComputedStyle(e));
		const rowHidden = rows.map((tr) => isCollapsed(tr, "height", isOffice) || isHidden(tr) || isHidden(tr.parentElement));
		const columnHidden = hiddenColumns(table, places.filter(({row}) => !rowHidden[row]), isOffice);
		const countVisible = (hidden, from, span) => span - hidden.slice(from, from + span).filter(Boolean).length;
		const out = rows.map(() => []);
		for (const {cell, row, column} of places) {
			const colspan = countVisible(columnHidden, column, cell.colSpan);
			const rowspan = countVisible(rowHidden, row, Math.min(cell.rowSpan || Infinity, rows.length - row));
			const leavesNoGap = !isOffice && getComputedStyle(cell).display === "none";
			if (colspan && rowspan && !leavesNoGap) out[rowHidden.indexOf(false, row)].push({cell, column, colspan, rowspan, empty: rowHidden[row]});
		}
		return out.filter((_, row) => !rowHidden[row]).map((cells) => cells.sort((a, b) => a.column - b.column));
	};

	// find returns the set of visible nodes in a copy from pasteSource, and the visible rows of each table.
	const find = (root, isOffice) => {
		const visible = new Set();
		const tables = new Map();
		const cells = new Set();
		// White text without a background can come from a dark page. It was hidden only if the page was light.
		const whiteTexts = [];
		let isLightPage = isOffice;

		const visitText = (node, style, {color: background, hasImage, tint}) => {
			if (!node.data.trim()) return visible.add(node);
			if (hidesText(style)) return;
			if (hasImage) return visible.add(node);
			const color = paint(style.color, background);
			if (!color) return;
			if (distance(color, background ?? tint ?? white) > 8) visible.add(node);
			else if (!background) whiteTexts.push(node);
			isLightPage ||= !background && Math.max(...color) < 100;
		};
		const visit = (e, behind) => {
			const style = getComputedStyle(e);
			if (hidesContent(e, style) || isOffice && e.localName === "del") return;
			if (e.matches("td, th") && !cells.has(e)) return;
			if (e.matches("img, hr") && style.visibility !== "visible") return;
			visible.add(e);
			if (e.localName === "table") {
				tables.set(e, visibleRows(e, isOffice));
				for (const {cell, empty} of tables.get(e).flat()) if (!empty) cells.add(cell);
			}
			const tintsUnknownPage = !behind.color && parseColor(style.backgroundColor)[3] <= 0.25;
			const color = tintsUnknownPage ? null : paint(style.backgroundColor, behind.color);
			const hasImage = style.getPropertyValue("--has-image") !== "";
			const tint = tintsUnknownPage && paint(style.backgroundColor) || behind.tint; // as it looks on a light page
			const background = color || hasImage ? {color, hasImage} : {...behind, tint};
			for (const n of e.matches("details:not([open])") ? e.querySelectorAll(":scope > summary") : e.childNodes) {
				n instanceof Text ? visitText(n, style, background) : visit(n, background);
			}
		};
		visit(root, {});
		if (!isLightPage) for (const node of whiteTexts) visible.add(node);
		return {visible, tables};
	};

	window.pasteHidden = {find};
})();
