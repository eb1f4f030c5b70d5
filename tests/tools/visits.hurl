GET http://web:8000/visits
HTTP 200
[Asserts]
jsonpath "$.visits" > 0
