"""The verbs that keep an owner's books: admissions, imports of income, and the audit."""
