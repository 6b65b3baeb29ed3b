// Rebuilds lists from Word and Outlook, which copy each item as a paragraph that starts with its bullet or number.
"use strict";
(() => {
	const {officeValue} = pasteSource;

	// itemByLook is for WebKit, which removes Office's properties before the page gets the HTML. An item still has
	// a hanging indent of half an inch per level, and a marker that is padded with spaces in a span of their own.
	const itemByLook = (e, style) => {
		const marker = e.firstChild;
		const hangs = e.className.startsWith("Mso") && parseFloat(style.textIndent) < 0;
		if (!hangs || !marker?.querySelector?.("span") || !/^\S{1,9}\s{2,}$/.test(marker.textContent)) return;
		const level = Math.round(parseFloat(style.marginLeft) / 48) || 1;
		return {level: Math.max(1, Math.min(level, 9)), marker};
	};

	// wordItem returns the level and the marker element of a paragraph that is a list item.
	const wordItem = (e, style) => {
		const level = officeValue(style, "mso-list").match(/\blevel([1-9])/)?.[1];
		if (!level && !e.querySelector(":scope > [data-list-marker]")) return itemByLook(e, style);
		const marker = [...e.querySelectorAll("span")].find((span) => officeValue(getComputedStyle(span), "mso-list") === "ignore");
		return marker && {level: Number(level ?? 1), marker};
	};

	const romanValue = (numeral) => {
		const digits = [...numeral].map((c) => ({i: 1, v: 5, x: 10, l: 50, c: 100})[c]);
		return digits.reduce((sum, digit, i) => sum + (digit < digits[i + 1] ? -digit : digit), 0);
	};
	// parseMarker returns the list type ("" for bullets) and the number that a marker shows, given those of the
	// previous item. It returns nothing for a marker that HTML lists lack, such as "2.1" or "Article 4".
	const parseMarker = (marker, previous) => {
		const text = marker.textContent.trim();
		const label = text.match(/^\(?(\d{1,9}|[a-z]+)[.)]$/i)?.[1] ?? text.match(/^\d{1,9}$/)?.[0];
		if (!label) return /^([^\p{N}\p{Lo}A-Z☐☑☒✗])?$/u.test(text) ? {type: ""} : undefined; // symbol fonts use letters as bullets
		if (!isNaN(label)) return {type: "1", value: Number(label)};
		const lower = label.toLowerCase();
		const letter = {type: label === lower ? "a" : "A", value: lower.charCodeAt(0) - 96};
		const roman = {type: label === lower ? "i" : "I", value: romanValue(lower)};
		if (label.length > 1) return roman.value ? roman : undefined;
		const continues = ({type, value}) => previous?.type === type && previous.value + 1 === value;
		return continues(roman) || lower === "i" && !continues(letter) ? roman : letter;
	};

	const lastItems = new WeakMap(); // for each rebuilt list, the level, type and value of its last item
	const lastList = (parent) => lastItems.has(parent.lastChild) ? parent.lastChild : null;

	// addItem appends an empty item to the list at the end of parent, or to a new list, and returns it.
	// It returns nothing if the marker has to remain text.
	const addItem = (parent, {level, marker}) => {
		// Word copies the levels that have the default indent as real lists.
		for (let depth = 1; depth < level && !lastList(parent) && parent.lastChild?.lastChild?.localName === "li"; depth++) {
			parent = parent.lastChild.lastChild;
		}
		while (lastItems.get(lastList(parent))?.level < level) parent = parent.lastChild.lastChild;
		let list = lastList(parent);
		const previous = lastItems.get(list);
		const number = parseMarker(marker, previous);
		if (!number) return;
		const item = document.createElement("li");
		if (previous?.type !== number.type || previous.level !== level) {
			list = parent.appendChild(document.createElement(number.type ? "ol" : "ul"));
			if (number.type && number.type !== "1") list.type = number.type;
			if (number.type && number.value !== 1) list.start = number.value;
		} else if (number.type && number.value !== previous.value + 1) {
			item.value = number.value;
		}
		lastItems.set(list, {level, ...number});
		return list.appendChild(item);
	};

	window.pasteList = {wordItem, addItem};
})();
